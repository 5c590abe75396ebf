/** Tests `withLock` with a real client and real nodes. sdk/locking/with-lock.test.ts has the failure paths. */
import { once } from 'node:events'
import { type LockContext, Ringhold, type RingholdOptions, typedJson } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'

/** A TTL that no busy machine uses up. */
const ttlMs = 10 * patienceMs

async function clientOf(t: Test, options: Partial<RingholdOptions> = {}): Promise<Ringhold> {
  const nodes = (await sharedFleet(3)).map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes, connectTimeoutMs: patienceMs, timeoutMs: patienceMs, ...options })
  t.teardown(() => client.destroy())
  return client
}

/** Starts a job that waits for its signal and then calls `after`. Resolves once the job is running. */
async function startJob<T>(client: Ringhold, after: (signal: AbortSignal) => Promise<T>) {
  let isRunning = false
  const job = async ({ signal }: LockContext) => {
    isRunning = true
    await once(signal, 'abort')
    return await after(signal)
  }
  const result = client.withLock('report', job, { ttlMs })
  await until(() => isRunning, 'the job runs')
  return { result }
}

test('jobs of several clients run one at a time, with rising fencing numbers', async (t) => {
  const clients = [
    await clientOf(t, { nearCache: {}, codec: typedJson, ttlMs: 1 }),
    await clientOf(t, { transport: 'post' }),
    await clientOf(t, { routing: 'forwarded' }),
  ]
  const counter = await clientOf(t)
  const fences: number[] = []
  const job = async ({ fence }: LockContext) => {
    fences.push(fence)
    await counter.set('count', ((await counter.get<number>('count')) ?? 0) + 1)
  }
  const options = { ttlMs, waitMs: patienceMs, minCopies: 2 }
  await Promise.all([...clients, ...clients].map((client) => client.withLock('report', job, options)))
  t.equal(await counter.get('count'), 6)
  t.ok(fences.every((fence, at) => Number.isSafeInteger(fence) && fence > (fences[at - 1] ?? 0)))
  t.notOk(await counter.has('report'))
})

test('a lock is lost if its key is deleted, and is not granted with too few copies or without a fleet', async (t) => {
  const client = await clientOf(t, { failOpen: true })
  await t.rejects(
    client.withLock('report', () => client.delete('report'), { ttlMs }),
    { code: 'RINGHOLD_LOCK_LOST' },
  )
  const never = () => t.fail('the job ran')
  await t.rejects(client.withLock('report', never, { minCopies: 3 }), { code: 'RINGHOLD_TOO_FEW_COPIES' })
  t.notOk(await client.has('report'))
  await using cutOff = new Ringhold({ nodes: `127.0.0.1:${(await freePorts(1))[0]}`, failOpen: true })
  await t.rejects(cutOff.withLock('report', never), { code: 'RINGHOLD_NO_NODES' })
})

test('a key that holds data rejects and is left alone, and a scalar, bytes or a value with a TTL is a lock', async (t) => {
  const client = await clientOf(t)
  const never = () => t.fail('the job ran')
  await client.hash('cart').set({ apples: '1' })
  await client.memberSet('online').add('ada')
  await client.sortedSet('scores').increment('ada')
  await client.limiter('api', { limit: 1, periodMs: ttlMs }).consume('ada')
  await client.set('user', { name: 'Ada' })
  const found = { user: /json/, cart: /a hash/, online: /a set/, scores: /a sorted set/, 'api:ada': /limiter/ }
  for (const [key, message] of Object.entries(found)) {
    const before = await client.getBytes(key)
    const { requests } = client.stats()
    await t.rejects(client.withLock(key, never, { waitMs: patienceMs }), { code: 'RINGHOLD_NOT_A_LOCK', message })
    t.equal(client.stats().requests - requests, 2, 'the call neither waits nor cleans up')
    t.strictSame({ ...(await client.getBytes(key)), ttlMs }, { ...before, ttlMs })
  }
  const typed = client.cache('default', { codec: typedJson })
  for (const [at, value] of [{ since: new Date() }, '{token', 1, true, null, Buffer.from('[')].entries()) {
    await typed.set(`foreign-${at}`, value, { ifAbsent: true, ttlMs: at === 0 ? ttlMs : undefined })
    t.strictSame(await client.withLock(`foreign-${at}`, never), { acquired: false })
  }
})

test('a job that waits for its own lock is a deadlock, but another call of the same client is not', async (t) => {
  const client = await clientOf(t)
  const options = { ttlMs, waitMs: patienceMs }
  const inner = () => client.withLock('other', () => client.withLock('report', () => 1, options), options)
  await t.rejects(client.withLock('report', inner, options), { code: 'RINGHOLD_DEADLOCK' })
  const { result } = await startJob(client, async () => 1)
  t.strictSame(await client.withLock('report', () => 2), { acquired: false })
  await Promise.all([client.close({ timeoutMs: patienceMs }), t.rejects(result, { code: 'RINGHOLD_CLOSED' })])
})

test('close aborts a job and ends a wait, and lets the job finish and release its lock', async (t) => {
  const [client, observer] = [await clientOf(t), await clientOf(t)]
  let seen: unknown
  const { result } = await startJob(client, async ({ reason }) => {
    seen = [reason.code, await client.has('report')]
  })
  const waiting = client.withLock('report', () => t.fail('the job ran'), { waitMs: patienceMs })
  const closed = { code: 'RINGHOLD_CLOSED' }
  await Promise.all([t.rejects(waiting, closed), t.rejects(result, closed), client.close({ timeoutMs: patienceMs })])
  t.strictSame(seen, ['RINGHOLD_CLOSED', true])
  t.notOk(await observer.has('report'))
  await t.rejects(client.withLock('report', String), { code: 'RINGHOLD_CLOSED' })
})

test('a job that outlives its client keeps its lock until that expires, and the call rejects', async (t) => {
  const [client, observer] = [await clientOf(t), await clientOf(t)]
  const { result } = await startJob(client, () => until(() => client.status === 'closed', 'the client is closed'))
  await Promise.all([t.rejects(result, { code: 'RINGHOLD_CLOSED' }), client.close({ timeoutMs: 1 })])
  t.ok(await observer.has('report'))
})

test('over POST, a waiter waits at the node instead of polling, and holds up no other call', async (t) => {
  const [holder, waiter] = [await clientOf(t), await clientOf(t, { transport: 'post' })]
  await holder.set('report', 'a holder')
  const sinceMs = performance.now()
  const waiting = waiter.withLock('report', () => 1, { waitMs: patienceMs })
  await until(() => waiter.stats().requests >= 4, 'the waiter requests its turn again')
  t.ok(performance.now() - sinceMs >= 400, 'the first request has waited')
  t.ok(await waiter.delete('report'))
  t.strictSame(await waiting, { acquired: true, value: 1 })
})

test('over POST, more waiters than sockets all get their locks', async (t) => {
  const client = await clientOf(t, { transport: 'post', connectionsMax: 2 })
  const keys = Array.from({ length: 12 }, (_, at) => `lock-${at}`)
  await client.setMany(keys.map((key) => [key, true]))
  const waiting = Promise.all(keys.map((key) => client.withLock(key, String, { waitMs: patienceMs })))
  await until(() => client.stats().requests >= 5 * keys.length, 'the excess polls')
  await client.deleteMany(keys)
  t.ok((await waiting).every(({ acquired }) => acquired))
})
