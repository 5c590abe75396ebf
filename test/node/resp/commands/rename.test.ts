/** Tests `RENAME` on two nodes. test/redis compares the replies with those of a real Redis. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { CacheNode } from '#node/index.js'
import { overdraftsMax } from '#node/memory/account.js'
import { takeOperation } from '#node/operations/types/entry-operations.js'
import { DeferredResult } from '#node/replication/commands/command-result.js'
import type { NodeCommand } from '#node/replication/node-command.js'
import { renameAttemptsMax } from '#node/resp/commands/rename.js'
import { until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { fleetOf } from '../../../cli/backup/backup-fleet.ts'
import { fill } from '../../memory/small-accounts.ts'
import { RedisClient, roundTtls } from '../redis-client.ts'

const { nodes, client: sdk } = await fleetOf(tap, 2, { respPort: 0 })
const [first, second] = nodes as [CacheNode, CacheNode]
const [redis, other] = nodes.map((node) => new RedisClient(tap, node.respPort)) as [RedisClient, RedisClient]
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const noSuchKey = '-ERR no such key'

/** Calls `before` with each command that a node starts during a test. The command waits for a returned promise. */
function intercept(t: Test, before: (command: NodeCommand) => unknown, { executor } = first): void {
  const { begin } = executor
  executor.begin = (command, origin, ...rest) => {
    const wait = before(command as NodeCommand)
    if (!(wait instanceof Promise)) return begin.call(executor, command, origin, ...rest)
    const deferred = new DeferredResult()
    wait
      .then(() => executor.execute.call({ begin: begin.bind(executor) }, command, origin))
      .then(
        (result) => deferred.succeed(result as never),
        (error: RingholdError) => deferred.fail(error),
      )
    return deferred
  }
  t.teardown(() => {
    executor.begin = begin
  })
}

/** Calls `before` once for each command of a type. A slow rename resends a command, which is not a new attempt. */
function interceptAttempts(t: Test, type: NodeCommand['type'], before: () => unknown): void {
  const seen = new Set<NodeCommand>()
  intercept(t, (command) => command.type === type && !seen.has(command) && seen.add(command) && before())
}

/** Runs `meanwhile` after the first node's next rename has made its copy, and before it removes the source. */
function afterCopy(t: Test, meanwhile: () => Promise<unknown>): void {
  let deletes = 0
  intercept(t, ({ type }) => type === 'delete' && deletes++ === 0 && meanwhile())
}

/** Changes the source after each copy of the first node's next rename, and runs `last` after its last copy. */
function keepChanging(t: Test, source: string, last: () => Promise<unknown>): void {
  let deletes = 0
  interceptAttempts(t, 'delete', () => {
    if (++deletes > renameAttemptsMax) return undefined
    return deletes === renameAttemptsMax ? last() : other.one(`INCRBY ${source} 0`)
  })
}

test('RENAME moves an entry with its TTL, tags and content type, in the order of the commands', async (t) => {
  await sdk.set('r0', { a: 1 }, { ttlMs: 600_000, tags: ['t'] })
  const chain = range(8).map((at) => `RENAME r${at} r${at + 1}`)
  const replies = await redis.all(...chain, 'RENAME r0 r8', 'MULTI', 'RENAME r8 r8', 'PERSIST r8', 'KEYS r?', 'EXEC')
  t.strictSame([replies[8], replies.at(-1)], ['-ERR no such key', ['+OK', 1, ['r8']]])
  t.match(await sdk.exportEntry('r8'), { contentType: 'application/json', tags: ['t'] })
})

test('opposite RENAMEs at the same time never lose both keys', async (t) => {
  for (const _ of range(20)) {
    await redis.one('MSET x 1 y 2')
    await Promise.all([redis.one('RENAME x y'), other.one('RENAME y x')])
    t.ok(Number(await redis.one('EXISTS x y')) > 0)
  }
})

test('concurrent RENAMEs of large values hold only as many as the input account allows', async (t) => {
  const value = new Uint8Array(2 ** 20)
  const many = range(32).map(() => new RedisClient(t, first.respPort))
  await Promise.all(many.map((_, at) => sdk.set(`large${at}`, value)))
  let [copying, peak] = [0, 0]
  intercept(t, ({ type, key }) => {
    if (type === 'get' && Buffer.from(key).includes('large')) peak = Math.max(peak, ++copying)
    else if (type === 'delete') copying--
  })
  const replies = await Promise.all(many.map((client, at) => client.one(`RENAME large${at} moved${at}`)))
  t.strictSame(new Set(replies), new Set(['+OK']))
  t.ok(peak <= first.accounts.input.bytesMax / value.length + overdraftsMax, `${peak} values were held at once`)
})

test('a RENAME does not wait for the transactions of other clients', async (t) => {
  const { input } = first.accounts
  t.teardown(fill(input, { freeBytes: input.bytesMax / 2 }))
  t.strictSame(await redis.all('SET beside 1', 'RENAME beside transactions'), ['+OK', '+OK'])
})

test('a RENAME that fails keeps the source', async (t) => {
  await redis.one('SET kept 1')
  let failing = 'set'
  intercept(t, ({ type }) => {
    if (type === failing) throw new RingholdError('RINGHOLD_BAD_REQUEST')
  })
  t.match(await redis.all('RENAME kept copy', 'EXISTS kept', 'EXISTS copy'), [/^-ERR/, 1, 0])
  failing = 'delete'
  t.match(await redis.all('RENAME kept copy', 'EXISTS kept copy'), [/Both keys may exist/, 2])
})

test('RENAME moves the writes that the source gets while it is being copied', async (t) => {
  await sdk.set('busy', 1, { tags: ['old'] })
  keepChanging(t, 'busy', async () => {
    await other.one('DEL busy')
    await second.executor.execute(
      { type: 'set', cache: 'default', key: Buffer.from('busy'), value: Buffer.from('2'), contentType: 'text/plain' },
      'plain',
    )
    await other.all('INCR busy', 'EXPIRE busy 3600')
  })
  t.strictSame(roundTtls(await redis.all('RENAME busy claimed', 'MGET busy claimed', 'TTL claimed')), [
    '+OK',
    [null, '3'],
    3_600,
  ])
  t.strictSame((await sdk.exportEntry('claimed'))?.tags ?? [], [])
})

test('RENAME writes nothing after it has removed a source that changed only once', async (t) => {
  await other.all('SET from 1', 'DEL to')
  const types: string[] = []
  intercept(t, ({ type }) => void types.push(type))
  afterCopy(t, () => other.one('INCR from'))
  t.equal(await redis.one('RENAME from to'), '+OK')
  t.equal(types.at(-1), 'delete')
  t.strictSame(await other.one('MGET from to'), [null, '2'])
})

test('RENAME keeps a value that an opposite RENAME moves back during its last attempt', async (t) => {
  await other.all('SET from 1', 'DEL to')
  keepChanging(t, 'from', () => other.one('RENAME to from'))
  t.strictSame(await redis.all('RENAME from to', 'MGET from to'), ['+OK', [null, '1']])
})

test('RENAME keeps both keys and says so if the coordinator refuses to take a changed source', async (t) => {
  const { apply } = takeOperation
  Object.assign(takeOperation, { apply: undefined })
  t.teardown(() => void Object.assign(takeOperation, { apply }))
  await other.all('SET refused 1', 'DEL to')
  keepChanging(t, 'refused', () => other.one('INCR refused'))
  t.match(await redis.all('RENAME refused to', 'EXISTS refused to'), [/^-ERR .*The old key may be gone/, 2])
})

for (const [name, before, rival, after] of [
  ['to another key', 'DEL to', 'RENAME from rival', [null, null, '1']],
  ['to another key, and restores the destination', 'SET to old', 'RENAME from rival', [null, 'old', '1']],
  ['to the same key, and leaves the value there', 'SET to old', 'RENAME from to', [null, '1', null]],
  ['or to a delete', 'DEL to', 'GETDEL from', [null, null, null]],
] as const) {
  test(`RENAME loses to a rename ${name}`, async (t) => {
    await other.all('SET from 1', 'DEL rival', before)
    afterCopy(t, () => other.one(rival))
    t.strictSame(await redis.all('RENAME from to', 'MGET from to rival'), [noSuchKey, after])
  })
}

test('a RENAME whose source and copy expire does not claim to have kept the destination', async (t) => {
  await other.all('SET to old', 'SET from 1 PX 300')
  afterCopy(t, () => until(async () => (await other.one('EXISTS from to')) === 0, 'both keys have expired'))
  const [reply, destination] = await redis.all('RENAME from to', 'GET to')
  // On a slow machine, the source may have expired before the rename began.
  t.strictSame([reply, destination], reply === '+OK' ? ['+OK', null] : [noSuchKey, 'old'])
})

test('a losing RENAME that has replaced the copy of the winner puts it back', async (t) => {
  await other.all('SET from 1', 'DEL to')
  let [loser, isCopied] = [Promise.resolve<unknown>(undefined), false]
  afterCopy(t, () => {
    loser = other.one('RENAME from to')
    return until(() => isCopied, 'the loser has made its copy')
  })
  const winner = redis.one('RENAME from to')
  const waitForWinner = (): Promise<unknown> => {
    isCopied = true
    return winner
  }
  intercept(t, ({ type }) => type === 'delete' && waitForWinner(), second)
  t.strictSame([await winner, await loser, await redis.one('MGET from to')], ['+OK', noSuchKey, [null, '1']])
})

test('two renames to one key that lose to a delete leave no copy', async (t) => {
  await other.all('SET from 1', 'DEL to')
  let [rival, reads] = [Promise.resolve<unknown>(undefined), 0]
  afterCopy(t, async () => {
    rival = other.one('RENAME from to')
    await until(() => reads >= 4, 'the second rename has seen the first copy and the source')
    await new RedisClient(t, first.respPort).one('GETDEL from')
  })
  const own = redis.one('RENAME from to')
  intercept(t, ({ type }) => (type === 'delete' || (type === 'get' && ++reads === 4)) && own, second)
  t.strictSame([await own, await rival, await redis.one('EXISTS from to')], [noSuchKey, noSuchKey, 0])
})

test('RENAME is completed although its client disconnects after the copy', async (t) => {
  await other.all('SET from 1', 'DEL to')
  const leaving = new RedisClient(t, first.respPort)
  await leaving.one('PING')
  const connections = first.resp?.connections as number
  afterCopy(t, async () => {
    leaving.socket.resetAndDestroy()
    await until(() => (first.resp?.connections as number) < connections, 'the node has closed the connection')
    await other.one('INCR from')
  })
  await leaving.one('RENAME from to')
  await until(async () => (await other.one('EXISTS from')) === 0, 'the source is removed')
  t.equal(await other.one('GET to'), '2')
})

test('RENAME moves the last value and TTL of a member of a group that keeps changing', async (t) => {
  await redis.one('SELECT 16')
  t.teardown(() => Promise.all([redis.one('SELECT 0'), other.one('SELECT 0')]))
  await other.all('SELECT 16', 'SET {busy}from 0 EX 100', 'SET {busy}other 1')
  const removals = new Set<NodeCommand>()
  intercept(t, (command) => {
    if (!Buffer.from(command.operation ?? []).includes('group:write') || removals.has(command)) return undefined
    const isLast = removals.add(command).size === renameAttemptsMax
    return other.all('INCR {busy}from', ...(isLast ? ['PERSIST {busy}from'] : []))
  })
  const replies = await redis.all('RENAME {busy}from to', 'MGET {busy}from {busy}other to', 'TTL to')
  t.strictSame(replies, ['+OK', [null, '1', String(renameAttemptsMax)], -1])
})

test('RENAME overwrites a destination that other clients keep changing', async (t) => {
  await other.all('SET from 1', 'SET to 0')
  let writes = 0
  interceptAttempts(t, 'set', () => other.one(`SET to changed${++writes}`))
  t.strictSame(await redis.all('RENAME from to', 'MGET from to'), ['+OK', [null, '1']])
  t.equal(writes, renameAttemptsMax + 1, 'each attempt has a conditional write, and then one write overwrites')
})

test('workers that claim a busy hash with RENAME collect every increment once', async (t) => {
  const connect = (at: number): RedisClient => new RedisClient(t, nodes[at % 2]?.respPort)
  let [added, collected, isRunning] = [0, 0, true]
  const writers = range(4).map(async (at) => {
    for (const client = connect(at); isRunning; added++) await client.one('HINCRBY counts n 1')
  })
  const claim = async (client: RedisClient, own: string): Promise<void> => {
    const [reply, count] = await client.all(`RENAME counts ${own}`, `HGET ${own} n`, `DEL ${own}`)
    if (reply !== (count === null ? noSuchKey : '+OK')) t.fail(`${reply} left the count ${count}`)
    collected += Number(count)
  }
  await Promise.all(
    range(4).map(async (at) => {
      const client = connect(at)
      for (const _ of range(20)) await claim(client, `own${at}`)
    }),
  )
  isRunning = false
  await Promise.all(writers)
  await claim(redis, 'last')
  t.equal(collected, added)
})
