/** `SLOWLOG`, which shows this node's slow commands of all interfaces in the format of Redis. */
import type { SlowEntry } from '../../observability/slow-log.ts'
import { CommandError } from '../../operations/wire/errors.ts'
import { arrayOf, ok, type Reply } from '../../operations/wire/reply.ts'
import { redisKeyOf } from '../execution/key.ts'
import { type Part, Sequence, type Work } from '../execution/steps.ts'
import { fieldOf } from './client-list.ts'
import type { Call, RedisCommand } from './command.ts'
import { withSubcommands } from './subcommands.ts'

const countDefault = 10n

export const slowLogCommand: RedisCommand = withSubcommands({ name: 'slowlog', summary: 'Shows slow commands.' }, [
  { name: 'get', arity: -2, summary: 'Returns the newest slow commands of this node.', run: get },
  {
    name: 'len',
    arity: 2,
    summary: 'Counts the slow commands of this node.',
    run: ({ client: { access, backend } }) => access.visible(backend.slowLog.entries).length,
  },
  {
    name: 'reset',
    arity: 2,
    summary: 'Empties the slow log of this node.',
    run: ({ client: { access, backend } }) => {
      access.checkAdmin('reset the slow log')
      backend.slowLog.reset(({ cache }) => access.allows({ type: 'flush', cache }))
      return ok
    },
  },
])

function get({ request, client: { access, backend } }: Call): Work {
  if (request.count > 3)
    throw new CommandError(
      `ERR unknown subcommand or wrong number of arguments for '${request.text(1)}'. Try SLOWLOG HELP.`,
    )
  const count = request.count === 3 ? request.integer(2) : countDefault
  if (count === undefined || count < -1n) throw new CommandError('ERR count should be greater than or equal to -1')
  return new Sequence(partsOf(access.visible(backend.slowLog.entries).slice(0, count < 0n ? undefined : Number(count))))
}

/** Yields one entry at a time, so that backpressure applies between them. */
function* partsOf(entries: readonly SlowEntry[]): Generator<Part> {
  yield arrayOf(entries.length)
  for (const entry of entries) yield replyOf(entry)
}

/** Clients expect exactly Redis' six fields, so the other facts take the place of the omitted arguments. */
function replyOf(entry: SlowEntry): Reply {
  const { id, wallMs, durationMs, command, cache, key, bytes, waitedFor, peer, error, client } = entry
  const facts = Object.entries({ cache, bytes, interface: client.interface, 'waited-for': waitedFor, peer, error })
  const note = facts.flatMap(([name, value]) => (value === undefined ? [] : `${name}=${value}`)).join(' ')
  const words = [...command.toUpperCase().split('|'), ...(key === undefined ? [] : [redisKeyOf(key)]), `(${note})`]
  return [
    id,
    Math.floor(wallMs / 1_000),
    Math.round(durationMs * 1_000),
    words,
    client.address ?? '',
    fieldOf(client.name),
  ]
}
