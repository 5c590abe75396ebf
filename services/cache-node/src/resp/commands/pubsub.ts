/** The commands of publish and subscribe. Channels span the fleet, and ignore the selected database. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { channelBytesMax } from '@ringhold/sdk/internal/protocol'
import { CommandError } from '../../operations/wire/errors.ts'
import { publicationOf } from '../../operations/wire/publication.ts'
import { arrayOf } from '../../operations/wire/reply.ts'
import { latin1Of, type Request } from '../../operations/wire/request.ts'
import type { Kind } from '../../pubsub/message.ts'
import { subscriptionsMax } from '../../pubsub/subscriptions.ts'
import { Glob } from '../../scans/glob.ts'
import { withRetries } from '../execution/attempts.ts'
import { Publishing } from '../execution/publishing.ts'
import { Barrier, type Work } from '../execution/steps.ts'
import { bulkOf } from '../wire/push.ts'
import { BuiltReply, chunkBytes } from './built-reply.ts'
import type { Call, ClientState, RedisCommand } from './command.ts'
import { type Sliced, sliced } from './sliced.ts'
import { withSubcommands } from './subcommands.ts'

/** A listing lets other clients run after this many comparisons with its pattern. Each name counts as `nameSteps`. */
const stepsPerYield = 1_000_000
const nameSteps = 64
/** `PUBSUB NUMSUB` requests this many counts at a time, because other clients' messages queue behind them. */
const countsPerBatch = 256

const subjects = { channel: 'channels', pattern: 'patterns', shard: 'shard channels' } as const
const prefixes = { channel: '', pattern: 'p', shard: 's' } as const

const subscriptionCommands = (['channel', 'pattern', 'shard'] as const).flatMap((kind): RedisCommand[] => [
  {
    name: `${prefixes[kind]}subscribe`,
    arity: -2,
    pubsub: kind === 'pattern' ? 'psubscribe' : 'subscribe',
    summary: `Subscribes to ${subjects[kind]}.`,
    run: ({ command, request, client }) => client.subscriptions.subscribe(command.name, kind, namesIn(request, 1)),
  },
  {
    name: `${prefixes[kind]}unsubscribe`,
    arity: -1,
    pubsub: 'unsubscribe',
    summary: `Ends the subscriptions to some or all ${subjects[kind]}.`,
    run: ({ command, request, client }) => client.subscriptions.unsubscribe(command.name, kind, namesIn(request, 1)),
  },
])

const inspectingCommands = (['channel', 'shard'] as const).flatMap((kind): RedisCommand[] => [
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

export const pubsubCommands: readonly RedisCommand[] = [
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

export function changesSubscriptions({ pubsub }: RedisCommand): boolean {
  return pubsub === 'subscribe' || pubsub === 'psubscribe' || pubsub === 'unsubscribe'
}

/** Throws if a command cannot run in a connection's mode: as a subscriber in RESP2, or inside `MULTI`. */
export function checkMode(command: RedisCommand, client: ClientState): void {
  const { name } = command
  const isChange = changesSubscriptions(command)
  if (isChange && client.transaction !== undefined)
    throw new CommandError('ERR Command not allowed inside a transaction', 'multi:subscribe')
  if (isChange || !client.isInSubscriberMode || ['ping', 'quit', 'reset'].includes(name)) return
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

function countSubscribers({ request, client }: Call, kind: Kind): Work {
  const { backend } = client
  const names = namesIn(request, 2)
  const asked = names.filter((name) => name.length <= channelBytesMax && isVisible(client, name))
  return new Barrier(async (step) => {
    const counts = new Map<string | undefined, number>()
    for (let from = 0; from < asked.length && !step.caller.destroyed; from += countsPerBatch) {
      const batch = asked.slice(from, from + countsPerBatch)
      const ask = () => new Promise<number[]>((resolve) => backend.pubsub.broker.count(kind, batch, resolve))
      for (const [at, count] of (await withRetries(backend, step, ask)).entries()) counts.set(batch[at], count)
    }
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
    await reply.reserve(2 * chunkBytes)
    const names = await visibleNames(step, client, kind, glob && { glob, isEmptyPattern })
    let chunk = ''
    for (const name of names) {
      chunk += bulkOf(name)
      if (chunk.length < chunkBytes) continue
      reply.add(chunk)
      chunk = ''
      await reply.reserve(2 * chunkBytes)
      await nextIteration()
      if (step.caller.destroyed) break
    }
    reply.add(chunk)
    return arrayOf(names.length)
  })
}

/** Returns the fleet's channels or patterns that have subscribers, that the client may know of, and that match. */
async function visibleNames(
  step: Barrier,
  client: ClientState,
  kind: Kind,
  filter?: { readonly glob: Glob; readonly isEmptyPattern: boolean },
): Promise<string[]> {
  if (!isVisible(client, undefined)) return []
  const { backend, record } = client
  const matches = (name: string): boolean =>
    filter === undefined || (name === '' ? filter.isEmptyPattern : filter.glob.matches(Buffer.from(name, 'latin1')))
  const select = async (names: readonly string[]): Promise<string[]> => {
    const selected: string[] = []
    let yieldAt = 0
    for (const [at, name] of names.entries()) {
      const steps = at * nameSteps + (filter?.glob.steps ?? 0)
      if (steps >= yieldAt) {
        yieldAt = steps + stepsPerYield
        await nextIteration()
        if (step.caller.destroyed) break
      }
      if (isVisible(client, name) && matches(name)) selected.push(name)
    }
    return selected
  }
  return withRetries(backend, step, () => backend.pubsub.listings.list(record.accessToken, kind, select))
}

/** Returns whether the client may use a channel, or any channel if none is given. */
function isVisible({ access }: ClientState, name: string | undefined): boolean {
  return access.mayUseChannel('subscribe', name) || access.mayUseChannel('publish', name)
}

/** Returns the arguments from index `from` on. Throws if they are more than a connection can subscribe to. */
function namesIn(request: Request, from: number): string[] {
  const length = request.count - from
  if (length > subscriptionsMax)
    throw new CommandError(`ERR the command names ${length} channels, but the limit is ${subscriptionsMax}`)
  return Array.from({ length }, (_, at) => latin1Of(request.borrow(from + at)))
}
