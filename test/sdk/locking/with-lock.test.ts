/** Tests the failure paths of `withLock` in virtual time. integration/locks.test.ts uses real nodes. */
import { getEventListeners } from 'node:events'
import * as fc from 'fast-check'
import type { LockContext, LockOptions } from '#sdk/index.js'
import { test } from '#tap'
import { sampledRuns } from '../../sample.ts'
import { type Fault, VirtualClient, VirtualFleet } from './virtual-fleet.ts'

const done = { acquired: true, value: 'done' }

function stage() {
  const fleet = new VirtualFleet()
  return { fleet, client: new VirtualClient(fleet), other: new VirtualClient(fleet) }
}

/** Returns a stage on which `client` has just taken the lock. */
async function holding(options?: LockOptions) {
  const parts = stage()
  const run = parts.client.start(options)
  await parts.fleet.advance(0)
  return { ...parts, run, signal: (run.lock as LockContext).signal }
}

test('a lock is renewed after each third of its TTL, and leaves nothing behind', async (t) => {
  const caller = new AbortController()
  const { fleet, client, run, signal } = await holding({ signal: caller.signal })
  await fleet.advance(35_000)
  t.notOk(signal.aborted)
  t.notOk(
    [...fleet.timers].some(({ keepsAlive }) => keepsAlive),
    'a job that can never end lets the process exit',
  )
  run.finish()
  await fleet.advance(0)
  t.strictSame(run.result, done)
  t.strictSame(
    fleet.sent.map(({ type, atMs }) => `${type} ${atMs}`),
    ['set 0', 'set 10000', 'set 20000', 'set 30000', 'delete 35000'],
  )
  const { running, abandoned, closeListeners } = client.locks
  t.strictSame(
    [fleet.holder, fleet.timers.size, running.size, abandoned.size, closeListeners.size],
    [undefined, 0, 0, 0, 0],
  )
  t.strictSame(getEventListeners(caller.signal, 'abort'), [])
  fleet.stall(60_000)
  t.notOk(signal.aborted, 'the signal of a finished job stays as it is')
})

test('a taken lock is a result, and a caller that waits gets the lock with a higher fencing number', async (t) => {
  const { fleet, client, other, run } = await holding()
  const [atOnce, impatient, patient] = [client.start(), other.start({ waitMs: 1_000 }), other.start({ waitMs: 9_000 })]
  await fleet.advance(999)
  t.strictSame([atOnce.result, impatient.result], [{ acquired: false }, undefined])
  t.equal([...fleet.timers].filter(({ keepsAlive }) => keepsAlive).length, 2, 'waiting keeps the process alive')
  await fleet.advance(4_000)
  t.strictSame(impatient.result, { acquired: false })
  run.finish()
  await fleet.advance(250)
  t.ok(Number(patient.lock?.fence) > Number(run.lock?.fence))
})

test('an outage rejects, and is retried for as long as the caller waits', async (t) => {
  const { fleet, client } = stage()
  fleet.holder = 'another'
  const sawTaken = client.start({ waitMs: 1_000 })
  await fleet.advance(500)
  fleet.faultOf = () => ({ fails: 'refused' })
  const [atOnce, patient] = [client.start(), client.start({ waitMs: 9_000 })]
  await fleet.advance(5_000)
  t.strictSame([atOnce.error?.code, sawTaken.error?.code], ['RINGHOLD_NO_NODES', 'RINGHOLD_NO_NODES'])
  fleet.holder = undefined
  fleet.inject()
  await fleet.advance(250)
  t.ok(patient.lock)
})

test('a lock whose reply was lost is removed when the fleet is back', async (t) => {
  const { fleet, client } = stage()
  fleet.faultOf = ({ type }) => ({ fails: type === 'set' ? 'reply' : 'refused' })
  const run = client.start()
  await fleet.advance(2_000)
  t.equal(run.error?.code, 'RINGHOLD_TIMEOUT')
  await fleet.advance(5_000)
  t.ok(fleet.holder)
  fleet.inject()
  await fleet.advance(500)
  t.strictSame([fleet.holder, fleet.timers.size], [undefined, 0])
})

test('a client stops trying to remove a lock once that has expired', async (t) => {
  const { fleet, client } = stage()
  fleet.faultOf = ({ type }) => ({ fails: type === 'set' ? 'reply' : 'refused' })
  client.start()
  await fleet.advance(32_500)
  t.strictSame([fleet.timers.size, client.locks.abandoned.size], [0, 0])
})

test("a client's own leftover does not look like a taken lock", async (t) => {
  const { fleet, client } = stage()
  fleet.inject({ fails: 'reply' }, { fails: 'refused' })
  client.start()
  await fleet.advance(2_000)
  const next = client.start()
  await fleet.advance(0)
  t.ok(next.lock, 'after a lost reply')
  await fleet.advance(5_000)
  next.finish()
  await fleet.advance(0)
  t.strictSame(next.result, done, 'the removal of the leftover has spared the new lock')

  fleet.inject({ runsTwice: true })
  const repeated = client.start()
  await fleet.advance(0)
  t.ok(repeated.lock, 'after a write that ran twice')
})

test('a write that arrives after its caller has aborted leaves no lock', async (t) => {
  const { fleet, client } = stage()
  const caller = new AbortController()
  fleet.inject({ requestMs: 1_200 })
  const run = client.start({ signal: caller.signal })
  caller.abort('stop')
  await fleet.advance(0)
  t.equal(run.error, 'stop')
  await fleet.advance(1_500)
  t.strictSame([run.lock, fleet.holder], [undefined, undefined])
})

test('a job does not start with a lock whose reply took most of its TTL', async (t) => {
  const { fleet, client } = stage()
  fleet.inject({ replyMs: 950 })
  const run = client.start({ ttlMs: 1_000 })
  await fleet.advance(950)
  t.equal(run.lock?.signal.aborted, false, 'it gets a new lock')
  run.finish()
  await fleet.advance(0)

  fleet.faultOf = () => ({ replyMs: 40 })
  const hopeless = client.start({ ttlMs: 30 })
  await fleet.advance(1_000)
  t.match(hopeless.error, { code: 'RINGHOLD_TIMEOUT', executed: 'no', message: /used up its TTL of 30 ms/ })
  t.equal(hopeless.lock, undefined)
})

test('a lock with too few copies is released, and its job does not run', async (t) => {
  const { fleet, client } = stage()
  fleet.faultOf = () => ({ copies: 1 })
  const run = client.start({ minCopies: 2 })
  await fleet.advance(0)
  t.match(run.error, { code: 'RINGHOLD_TOO_FEW_COPIES', executed: 'no', message: /The job did not run/ })
  t.strictSame([run.lock, fleet.holder], [undefined, undefined])
  const patient = client.start({ minCopies: 2, waitMs: 9_000 })
  await fleet.advance(3_000)
  t.equal(patient.lock, undefined)
  fleet.inject()
  await fleet.advance(250)
  t.ok(patient.lock)
})

const failures: Record<string, Fault> = {
  'is refused': { fails: 'refused' },
  'is lost': { fails: 'request' },
  'loses its reply': { fails: 'reply' },
  'runs twice': { runsTwice: true },
  'has too few copies': { copies: 1 },
}
for (const [name, fault] of Object.entries(failures)) {
  test(`a lock survives a renewal that ${name}`, async (t) => {
    const { fleet, run, signal } = await holding({ minCopies: 2 })
    fleet.inject(fault)
    await fleet.advance(60_000)
    run.finish()
    await fleet.advance(0)
    t.strictSame([signal.aborted, run.result, fleet.holder], [false, done, undefined])
  })

  test(`a job is aborted before its lock can expire if every renewal ${name}`, async (t) => {
    const { fleet, run, signal } = await holding({ minCopies: 2 })
    let abortedMs: number | undefined
    signal.addEventListener('abort', () => {
      abortedMs = fleet.now()
    })
    fleet.faultOf = ({ type }) => (type === 'set' ? fault : undefined)
    await fleet.advance(40_000)
    t.strictSame([abortedMs, signal.reason.code], [27_000, 'RINGHOLD_LOCK_LOST'])
    t.equal(run.error, undefined, 'the call waits for a job that ignores its signal')
    run.finish()
    await fleet.advance(0)
    t.equal(run.error, signal.reason)
    t.equal(fleet.holder, undefined)
  })
}

test('a renewal counts from when it was sent, and not from its reply', async (t) => {
  const { fleet, signal } = await holding()
  fleet.faultOf = () => (fleet.now() === 10_000 ? { replyMs: 1_500 } : { fails: 'refused' })
  await fleet.advance(36_999)
  t.notOk(signal.aborted)
  await fleet.advance(1)
  t.match(signal.reason, { code: 'RINGHOLD_LOCK_LOST', cause: { code: 'RINGHOLD_NO_NODES' } })
})

for (const holder of [undefined, 'another']) {
  test(`a lock that was ${holder ? 'overwritten' : 'evicted'} is lost, and the key is left alone`, async (t) => {
    for (const runMs of [10_000, 1]) {
      const { fleet, run, signal } = await holding()
      fleet.holder = holder
      await fleet.advance(runMs)
      t.equal(signal.aborted, runMs === 10_000, 'a renewal or else the release notices it')
      run.finish()
      await fleet.advance(0)
      t.strictSame([run.error?.code, fleet.holder], ['RINGHOLD_LOCK_LOST', holder])
    }
  })
}

test('a holder that was paused beyond its TTL sees its signal aborted before any timer has run', async (t) => {
  const aborted = await holding()
  aborted.fleet.stall(31_000)
  t.ok(aborted.signal.aborted)

  const thrown = await holding()
  thrown.fleet.stall(31_000)
  t.throws(() => thrown.signal.throwIfAborted(), { code: 'RINGHOLD_LOCK_LOST' })

  const { fleet, run } = await holding()
  fleet.stall(31_000)
  fleet.faultOf = () => ({ fails: 'refused' })
  run.finish()
  await fleet.advance(0)
  t.equal(run.error?.code, 'RINGHOLD_LOCK_LOST', 'a job that never looks at its signal')
})

test('a job that ends during a renewal releases the lock, in whichever order they arrive', async (t) => {
  for (const fault of [{ fails: 'reply' }, { requestMs: 500 }] as const) {
    const { fleet, run } = await holding()
    fleet.inject(fault)
    await fleet.advance(10_001)
    run.finish()
    await fleet.advance(0)
    t.strictSame(run.result, done)
    await fleet.advance(2_000)
    t.equal(fleet.holder, undefined)
  }
})

test('a failed release is only an event, and is repeated', async (t) => {
  const { fleet, client, run } = await holding()
  fleet.inject({ fails: 'refused' }, { fails: 'refused' })
  run.finish()
  await fleet.advance(0)
  t.strictSame([run.result, client.errors], [done, ['RINGHOLD_NO_NODES']])
  await fleet.advance(500)
  t.equal(fleet.holder, undefined)
})

test("a job's error releases the lock, and becomes the cause if the lock was lost", async (t) => {
  const { fleet, client } = stage()
  const failure = new Error('no report')
  const fail = () => {
    throw failure
  }
  const held = client.withLock(fail).catch((error) => error)
  await fleet.advance(0)
  t.equal(await held, failure)
  t.equal(fleet.holder, undefined)
  const lost = client.withLock(() => [fleet.stall(31_000), fail()]).catch((error) => error)
  await fleet.advance(0)
  t.match(await lost, { code: 'RINGHOLD_LOCK_LOST', cause: { message: 'no report' } })
})

test("the caller's signal ends a wait and aborts a job, which keeps the lock until it has ended", async (t) => {
  const caller = new AbortController()
  const { fleet, other, run, signal } = await holding({ signal: caller.signal })
  const waiting = other.start({ signal: caller.signal, waitMs: 60_000 })
  await fleet.advance(1_000)
  caller.abort('stop')
  await fleet.advance(0)
  t.strictSame([signal.reason, waiting.error, run.error], ['stop', 'stop', undefined])
  await fleet.advance(60_000)
  t.ok(fleet.holder)
  run.finish()
  await fleet.advance(0)
  t.strictSame([run.error, fleet.holder], ['stop', undefined])
})

test('invalid arguments reject before anything is sent', async (t) => {
  const { fleet, client } = stage()
  const rows: [object, string][] = [
    [{ failOpen: true }, 'RINGHOLD_BAD_OPTION'],
    [{ ttlMs: 0 }, 'RINGHOLD_BAD_TTL'],
    [{ ttlMs: 86_400_001 }, 'RINGHOLD_BAD_OPTION'],
    [{ waitMs: -1 }, 'RINGHOLD_BAD_OPTION'],
    [{ waitMs: Number.POSITIVE_INFINITY }, 'RINGHOLD_BAD_OPTION'],
    [{ minCopies: 0, waitMs: 1_000 }, 'RINGHOLD_BAD_OPTION'],
    [{ signal: 'stop' }, 'RINGHOLD_BAD_OPTION'],
  ]
  for (const [options, code] of rows) await t.rejects(client.withLock(String, options), { code })
  await t.rejects(client.withLock(undefined as never), { code: 'RINGHOLD_BAD_OPTION' })
  t.strictSame(fleet.sent, [])
})

test('under random faults, a job starts only when every earlier one has ended or been aborted', async (t) => {
  const delay = fc.constantFrom(0, 0, 0, 40, 900)
  const fault = fc.record({
    fault: fc.constantFrom({}, {}, ...Object.values(failures)),
    requestMs: delay,
    replyMs: delay,
  })
  const faults = fc.array(fault, { minLength: 80, maxLength: 80 })
  const jobs = fc.array(fc.constantFrom(1, 1_000, 5_000), { minLength: 4, maxLength: 4 })
  const property = fc.property(faults, jobs, async (planned, durations) => {
    const { fleet, client, other } = stage()
    fleet.inject(...planned.map(({ fault, ...delays }) => ({ ...fault, ...delays })))
    const running = new Set<LockContext>()
    const fences: number[] = []
    let overlaps = 0
    for (const [at, jobMs] of durations.entries()) {
      const job = async (lock: LockContext) => {
        overlaps += [...running].filter(({ signal }) => !signal.aborted).length
        fences.push(lock.fence)
        running.add(lock)
        await fleet.sleep(jobMs)
        running.delete(lock)
      }
      ;(at % 2 ? client : other).withLock(job, { ttlMs: 3_000, waitMs: 600_000, minCopies: 2 }).catch(() => {})
    }
    await fleet.advance(600_000)
    const rises = fences.every((fence, at) => fence > (fences[at - 1] ?? 0))
    return overlaps === 0 && rises && fences.length === 4 && fleet.timers.size === 0 && fleet.holder === undefined
  })
  await t.resolves(fc.assert(property, { numRuns: sampledRuns(100) }))
})

test('an abort between the grant and the job releases the lock, and the job does not start', async (t) => {
  // Each round aborts one microtask later, until the job has started first.
  for (let microtasks = 0, hasStarted = false; !hasStarted; microtasks++) {
    if (microtasks > 100) throw new Error('the job never starts')
    const { fleet, client } = stage()
    const caller = new AbortController()
    const send = fleet.send.bind(fleet)
    fleet.send = (...args) => {
      const reply = send(...args)
      void reply.then(async () => {
        for (let left = microtasks; left > 0; left--) await undefined
        hasStarted ||= !caller.signal.aborted && run.lock !== undefined
        caller.abort()
      })
      return reply
    }
    const run = client.start({ signal: caller.signal })
    await fleet.advance(0)
    run.finish()
    await fleet.advance(5_000)
    t.strictSame([run.error?.name, run.lock !== undefined, fleet.holder], ['AbortError', hasStarted, undefined])
  }
})
