/** `ringhold subscribe` prints the messages of channels and patterns as they arrive. */
import type { ChannelOrPattern, Message, Ringhold } from '@ringhold/sdk'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples, integerInRange, repeated } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { contentFieldOf } from '../fleet/entry-document.ts'
import { withClient } from '../fleet/with-cache.ts'
import { StopSignals } from '../local-fleet/stop-signals.ts'
import { jsonLine, type Report } from '../output/report.ts'
import { printable } from '../output/terminal.ts'

interface SubscribeOptions {
  readonly pattern?: readonly string[]
  readonly count?: number
}

interface Request {
  readonly channels: readonly string[]
  readonly patterns: readonly string[]
  readonly count: number | undefined
}

/** The most output that waits for a slow reader. Further messages are dropped, which is a gap. */
export const unwrittenBytesMax = 16 * 2 ** 20

export function addSubscribe(program: Command, shell: Shell): void {
  program
    .command('subscribe')
    .summary('print the messages of channels as they arrive')
    .description(
      'Prints each message and a newline until you press Ctrl-C. With several channels or a pattern, the channel and a tab come first. On a terminal, control characters are escaped. If messages may have been missed, for example because the reader of the output is 16 MiB behind, stderr says so. With --json, each line is an event (subscribed, message or gap), and a message has its exact content in text or base64.',
    )
    .argument('[channels...]')
    .option('--pattern <pattern>', 'glob pattern of channels; repeat the option for several', repeated)
    .option('--count <count>', 'exit after this many messages', integerInRange(1, Number.MAX_SAFE_INTEGER))
    .addHelpText(
      'before',
      examples(
        'ringhold subscribe news',
        "ringhold subscribe --pattern 'orders:*' --json",
        'ringhold subscribe deploys --count 1',
      ),
    )
    .action((channels: string[], { pattern, count }: SubscribeOptions, command: Command) => {
      const request = { channels: [...new Set(channels)], patterns: [...new Set(pattern)], count }
      return shell.run(command, (context) => subscribe(context, request))
    })
}

async function subscribe(context: Context, request: Request): Promise<Report> {
  if (request.channels.length + request.patterns.length === 0)
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: 'name at least one channel, or pass --pattern' })
  const stop = new StopSignals()
  // Exit at once, because the command may be waiting for a node that does not respond, or for a reader of its output.
  void stop.received().then(() => process.exit())
  try {
    await withClient(context, (client) => printMessages(client, context, request), undefined, { followsRestarts: true })
    return {}
  } finally {
    stop.dispose()
  }
}

/** Resolves after `count` messages or when stdout fails, and rejects if a subscription ends with an error. */
async function printMessages(client: Ringhold, { terminal, format }: Context, request: Request): Promise<void> {
  const { stdout, stderr } = terminal
  const { channels, patterns } = request
  const hasPrefix = channels.length > 1 || patterns.length > 0
  let left = request.count ?? Number.POSITIVE_INFINITY
  let isDropping = false
  let finish = () => {}
  const finished = new Promise<undefined>((resolve) => {
    finish = () => resolve(undefined)
  })
  stdout.once('error', finish)

  const report = (event: object, text: string) =>
    format === 'json' ? stdout.write(jsonLine(event)) : stderr.write(`${text}\n`)
  const onGap = () => report({ event: 'gap' }, 'Some messages may have been missed.')
  const print = ({ channel, value, contentType }: Message<Uint8Array>, pattern: string | undefined): void => {
    if (left === 0) return
    const isFull = stdout.writableLength > unwrittenBytesMax
    if (isFull && !isDropping) onGap()
    isDropping = isFull
    if (isFull) return
    if (format === 'json')
      stdout.write(jsonLine({ event: 'message', channel, pattern, contentType, ...contentFieldOf(value) }))
    else
      stdout.write(Buffer.concat([Buffer.from(hasPrefix ? `${printable(channel)}\t` : ''), value, Buffer.from('\n')]))
    if (--left === 0) finish()
  }
  const start = (to: ChannelOrPattern, pattern?: string) =>
    client.subscribe<Uint8Array>(to, (message) => print(message, pattern), { raw: true, onGap })

  const subscriptions = await Promise.all([
    ...channels.map((channel) => start(channel)),
    ...patterns.map((pattern) => start({ pattern }, pattern)),
  ])
  report(
    { event: 'subscribed', channels, patterns },
    `Subscribed to ${[...channels, ...patterns].map(printable).join(', ')}.`,
  )
  const error = await Promise.race([finished, ...subscriptions.map(({ closed }) => closed)])
  if (error !== undefined) throw error
}
