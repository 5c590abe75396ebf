/** The commands of publish and subscribe. Channels span the fleet, and ignore the selected database. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { channelBytesMax } from '@ringhold/sdk/protocol'
import type { Kind } from '../../pubsub/message.ts'
import { subscriptionsMax } from '../../pubsub/subscriptions.ts'
import { Glob } from '../../scans/glob.ts'
import { withRetries } from '../execution/attempts.ts'
import { Publishing } from '../execution/publishing.ts'
import { Barrier, type Work } from '../execution/steps.ts'
import { CommandError } from '../wire/errors.ts'
import { bulkOf, publicationOf } from '../wire/push.ts'
import { arrayOf, noReply } from '../wire/reply.ts'
import { latin1Of, type Request } from '../wire/request.ts'
import { BuiltReply, chunkBytes } from './built-reply.ts'
import type { Call, ClientState, Command } from './command.ts'
import { type Sliced, sliced } from './sliced.ts'
import { withSubcommands } from './subcommands.ts'

/** `PUBSUB CHANNELS` lets other clients run after this many comparisons with its pattern. */
const stepsPerYield = 1_000_000

const subjects = { channel: 'channels', pattern: 'patterns', shard: 'shard channels' } as const
const prefixes = { channel: '', pattern: 'p', shard: 's' } as const

const subscriptionCommands = (['channel', 'pattern', 'shard'] as const).flatMap((kind): Command[] => [
  {
    name: `${prefixes[kind]}subscribe`,
    arity: -2,
    pubsub: kind === 'pattern' ? 'psubscribe' : 'subscribe',
    summary: `Subscribes to ${subjects[kind]}.`,
    run: (call) => subscribe(call, kind),
  },
  {
    name: `${prefixes[kind]}unsubscribe`,
    arity: -1,
    pubsub: 'unsubscribe',
    summary: `Ends the subscriptions to some or all ${subjects[kind]}.`,
    run: ({ command, request, client }) => {
      const names = namesIn(request, 1)
      return new Barrier(async ({ host }) => {
        host.output.write(client.subscriptions.remove(command.name, kind, names))
        return noReply
      })
    },
  },
])

const inspectingCommands = (['channel', 'shard'] as const).flatMap((kind): Command[] => [
  {
    name: kind === 'shard' ? 'shardchannels' : 'channels',
    arity: -2,
    pubsub: 'inspect',
    summary: `Lists the ${subjects[kind]} that have subscribers.`,
    run: sliced((call) => listChannels(call, kind)),
  },
  {
    name: kind === 'shard' ? 'shardnumsub' : 'numsub',
    arity: -2,
    pubsub: 'inspect',
    summary: `Counts the subscribers of ${subjects[kind]}.`,
    run: (call) => countSubscribers(call, kind),
  },
])

export const pubsubCommands: readonly Command[] = [
  ...subscriptionCommands,
  { name: 'publish', arity: 3, pubsub: 'publish', summary: 'Sends a message to a channel.', run: publish },
  { name: 'spublish', arity: 3, pubsub: 'publish', summary: 'Sends a message to a shard channel.', run: publish },
  withSubcommands({ name: 'pubsub', summary: 'Describes the subscriptions of the fleet.' }, [
    ...inspectingCommands,
    {
      name: 'numpat',
      arity: 2,
      pubsub: 'inspect',
      summary: 'Counts the patterns that have subscribers.',
      run: ({ client }) => new Barrier(async (step) => (await visibleNames(step, client, 'pattern')).length),
    },
  ]),
]

/** Throws if a command cannot run in a connection's mode: as a subscriber in RESP2, or inside `MULTI`. */
export function checkMode({ name, pubsub }: Command, client: ClientState): void {
  const changesSubscriptions = pubsub === 'subscribe' || pubsub === 'psubscribe' || pubsub === 'unsubscribe'
  if (changesSubscriptions && client.transaction !== undefined)
    throw new CommandError('ERR Command not allowed inside a transaction', 'multi:subscribe')
  if (changesSubscriptions || !client.isInSubscriberMode || ['ping', 'quit', 'reset'].includes(name)) return
  throw new CommandError(
    `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
  )
}

/** Throws if the client lacks the permission for a channel of a call. Returns its cost against the rate limit. */
export function checkChannels({ command: { pubsub }, request, client: { access } }: Call): number {
  if (pubsub === 'unsubscribe') return 0
  if (pubsub === 'publish') access.checkChannel('publish', request.text(1, channelBytesMax))
  if (pubsub === 'publish' || pubsub === 'inspect') return 1
  const names = namesIn(request, 1)
  if (pubsub === 'psubscribe') access.checkChannel('subscribe', undefined)
  else for (const name of names) access.checkChannel('subscribe', name)
  return names.length
}

function publish({ command, request }: Call): Work {
  return new Publishing(publicationOf(request, command.name === 'spublish'))
}

function subscribe({ command, request, client }: Call, kind: Kind): Work {
  const names = namesIn(request, 1)
  return new Barrier((step) =>
    withRetries(
      client.backend,
      step,
      () =>
        new Promise((resolve) => {
          if (step.caller.destroyed) resolve(noReply)
          else client.subscriptions.add(command.name, kind, names, () => resolve(noReply))
        }),
    ),
  )
}

function countSubscribers({ request, client }: Call, kind: Kind): Work {
  const { backend } = client
  const names = namesIn(request, 2)
  const asked = names.filter((name) => name.length <= channelBytesMax && isVisible(client, name))
  return new Barrier(async (step) => {
    const ask = () => new Promise<number[]>((resolve) => backend.pubsub.broker.count(kind, asked, resolve))
    const counts = new Map((await withRetries(backend, step, ask)).map((count, at) => [asked[at], count]))
    return names.flatMap((name) => [name, counts.get(name) ?? 0])
  })
}

function* listChannels({ request, client }: Call, kind: Kind): Sliced<Work> {
  if (request.count > 3)
    throw new CommandError(
      `ERR unknown subcommand or wrong number of arguments for '${request.text(1)}'. Try PUBSUB HELP.`,
    )
  const glob = request.count === 3 ? yield* Glob.parse(request.borrow(2), channelBytesMax) : undefined
  // As in Redis, not even `*` matches the empty channel.
  const isEmptyPattern = glob !== undefined && request.lengthOf(2) === 0
  const reply = new BuiltReply(client, 'use a narrower pattern')
  return reply.steps(async (step) => {
    let count = 0
    let chunk = ''
    await reply.reserve(2 * chunkBytes)
    for (const name of await visibleNames(step, client, kind)) {
      if (glob === undefined || (name === '' ? isEmptyPattern : glob.matches(Buffer.from(name, 'latin1')))) {
        count++
        chunk += bulkOf(name)
      }
      if (chunk.length < chunkBytes && (glob?.steps ?? 0) < stepsPerYield) continue
      reply.add(chunk)
      chunk = ''
      if (glob !== undefined) glob.steps = 0
      await reply.reserve(2 * chunkBytes)
      await nextIteration()
      if (step.caller.destroyed) break
    }
    reply.add(chunk)
    return arrayOf(count)
  })
}

/** Returns the fleet's channels or patterns that have subscribers, and that the client may know of. */
async function visibleNames(step: Barrier, client: ClientState, kind: Kind): Promise<string[]> {
  const { backend } = client
  const ask = () => new Promise<string[]>((resolve) => backend.pubsub.broker.list(kind, resolve))
  return (await withRetries(backend, step, ask)).filter((name) => isVisible(client, name))
}

function isVisible({ access }: ClientState, name: string): boolean {
  return access.mayUseChannel('subscribe', name) || access.mayUseChannel('publish', name)
}

/** Returns the arguments from index `from` on. Throws if they are more than a connection can subscribe to. */
function namesIn(request: Request, from: number): string[] {
  const length = request.count - from
  if (length > subscriptionsMax)
    throw new CommandError(`ERR the command names ${length} channels, but the limit is ${subscriptionsMax}`)
  return Array.from({ length }, (_, at) => latin1Of(request.borrow(from + at)))
}
