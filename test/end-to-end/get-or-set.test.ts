/** Tests cache stampede protection with separate application processes that miss the same key at the same time. */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { Fleet } from '#chaos/fleet.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import type { Order, Report } from './loader.ts'

const program = fileURLToPath(new URL('loader.ts', import.meta.url))
const processes = 8
const callers = 25
/** A caller that waited for a load with these options to time out would make the test hang. */
const endless = { timeoutMs: 10 * patienceMs, loadTimeoutMs: 10 * patienceMs }

class Application {
  readonly child: ChildProcess
  readonly reports: (Report & { readonly at: number })[] = []

  constructor(t: Test, url: string) {
    this.child = fork(program, [url], { execArgv: [], env: { PATH: process.env.PATH } })
    this.child.on('message', (report: Report) => this.reports.push({ ...report, at: performance.now() }))
    t.teardown(() => this.child.kill('SIGKILL'))
  }

  of<T extends Report['type']>(type: T): (Report & { readonly type: T; readonly at: number })[] {
    return this.reports.filter((report) => report.type === type) as (Report & { type: T; at: number })[]
  }
}

test('getOrSet runs one loader across all application processes', { timeout: 5 * patienceMs }, async (t) => {
  const fleet = await Fleet.start({ size: 3 })
  t.teardown(() => fleet.end())
  const applications = Array.from({ length: processes }, () => new Application(t, fleet.node(0).url))
  await until(
    () => applications.every((each) => each.of('ready').length > 0),
    'all applications have read the topology',
  )

  const asked = { key: '' }
  /** Makes the given applications (by default all) request a key at the same time. */
  const ask = (order: Omit<Order, 'callers'>, those = applications) => {
    asked.key = order.key
    for (const each of applications) each.reports.length = 0
    for (const { child } of those) child.send({ ...order, callers })
  }
  /**
   * Returns an application's loads of the current key. A load of an earlier key may still be running, or may move to
   * another process.
   */
  const loadsOf = (application: Application) => application.of('loading').filter(({ key }) => key === asked.key)
  const loads = () => applications.flatMap(loadsOf).sort((a, b) => a.at - b.at)
  const results = async () => {
    await until(() => applications.every((each) => each.of('done').length > 0), 'all callers have a value')
    return applications.flatMap((each) => each.of('done'))
  }

  await t.test(`${processes} processes with ${callers} callers each load a cold key once`, async (t) => {
    ask({ key: 'cold', loadMs: 1_000, options: { ttlMs: 60_000 } })
    const values = (await results()).flatMap(({ values }) => values)
    t.equal(loads().length, 1)
    t.equal(new Set(values).size, 1)
  })

  await t.test(
    `${processes} processes that request overlapping sets of 100 cold keys load each key once`,
    async (t) => {
      const sets = applications.map((_, at) => {
        const keys = Array.from({ length: 100 }, (_, index) => `many-${at * 20 + index}`)
        return at % 2 === 0 ? keys : keys.reverse()
      })
      for (const [at, { child, reports }] of applications.entries()) {
        reports.length = 0
        child.send({ key: '', keys: sets[at] as string[], callers: 2, loadMs: 200, options: {} } satisfies Order)
      }
      const values = (await results()).map(({ values }) => values as string[])
      const keys = [...new Set(sets.flat())].sort()
      t.strictSame(applications.flatMap((each) => each.of('loading').map(({ key }) => key)).sort(), keys)
      t.strictSame(
        values.map((each) => each.map((value) => value.split(' ')[0])),
        sets,
      )
      t.equal(new Set(values.flat()).size, keys.length, 'all processes get the same value for a key')
    },
  )

  await t.test('a stale value is returned without waiting, and is refreshed by one load', async (t) => {
    const [one] = applications as [Application]
    // Store the value from one process only. A second process would find the value already stale and take the lease to
    // refresh it. The next step of the test needs that lease to be free.
    ask({ key: 'stale', loadMs: 0, options: { ttlMs: 1, staleMs: 10 * patienceMs } }, [one])
    const stored = await until(() => one.of('done')[0], 'the value is stored')
    await until(() => performance.now() > stored.at + 2, 'the value is stale')
    ask({ key: 'stale', loadMs: 0, isHeld: true, options: { ttlMs: 60_000, staleMs: 60_000, ...endless } })
    t.strictSame([...new Set((await results()).flatMap(({ values }) => values))], stored.values)
    await until(() => loads().length > 0, 'a load starts')
    t.equal(loads().length, 1)
  })

  await t.test(
    'if the loading process is killed, exactly one other process loads after the lease expires',
    async (t) => {
      ask({ key: 'killed', loadMs: 1_000, isHeld: true, options: { ttlMs: 60_000, ...endless } })
      const loader = (what: string) => until(() => applications.find((each) => loadsOf(each).length > 0), what)
      const first = await loader('a load starts')
      applications.splice(applications.indexOf(first), 1)
      first.child.kill('SIGKILL')
      const killedMs = performance.now()
      const second = await loader('another process starts loading')
      // test/sdk/loading checks the length of a lease, and test/node/leases checks in virtual time when it passes on.
      t.comment(`another process started loading ${Math.round(performance.now() - killedMs)} ms after the kill`)
      second.child.kill('SIGUSR2')
      await results()
      t.equal(loads().length, 1, 'exactly one further load runs')
    },
  )
})
