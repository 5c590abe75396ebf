/** Tests the console while each node in turn is paused, and then killed and restarted. */
import { until } from '#support/until.ts'
import { test } from '#tap'
import { startFleet } from '../cli/ringhold.ts'
import { startBrowser, withPage } from './browser.ts'
import { checkView, consoleOf, headline, openView } from './console-page.ts'

const names = ['node-1', 'node-2', 'node-3']

/** Returns the listed events, oldest first. */
const eventsOn = (page) =>
  page
    .locator('.log li')
    .evaluateAll((items) =>
      items
        .map(({ firstChild, lastChild }) => ({ at: Date.parse(firstChild.dateTime), text: lastChild.data }))
        .reverse(),
    )
const textsOn = async (page, pattern) =>
  (await eventsOn(page)).map(({ text }) => text).filter((text) => pattern.test(text))
const outagesOn = async (page, name) =>
  (await textsOn(page, new RegExp(`^${name} is (dead|alive)`))).map((text) => text.replace(/ It was .*/, ''))
const isListedAs = (page, name, status) =>
  until(async () => (await outagesOn(page, name)).at(-1) === `${name} is ${status}.`, `${name} is listed as ${status}`)

test("Events is the fleet's history, and a silent node delays nothing", async (t) => {
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3']), startBrowser(t)])
  await fleet.call(['fill', '2000'])
  const clearedFrom = Date.now()
  await fleet.call(['clear', '--cache', 'pages'])
  const clearedUntil = Date.now()
  await fleet.call(['invalidate', 'a', '--cache', 'shop'])

  const use = async (page) => {
    const whilePaused = async (name, check = async () => {}) => {
      const { pid } = fleet.node(name)
      process.kill(pid, 'SIGSTOP')
      try {
        await isListedAs(page, name, 'dead')
        await check()
      } finally {
        process.kill(pid, 'SIGCONT')
        await fleet.json(['wait', '3'])
      }
      await isListedAs(page, name, 'alive')
      await headline(page, 'Healthy: 3 nodes')
    }
    const restart = async (name) => {
      await fleet.call(['kill', name])
      await isListedAs(page, name, 'dead').finally(() => fleet.call(['start', name]))
      await fleet.json(['wait', '3'])
      await isListedAs(page, name, 'alive')
    }
    await page.goto(consoleOf(fleet))
    await openView(page, 'events')
    await page.getByText('Invalidated 1 tag').waitFor()

    await t.test('the pause of the first node stays listed', async (t) => {
      await whilePaused('node-1')
      await page.reload()
      await isListedAs(page, 'node-1', 'alive')
      t.strictSame(await outagesOn(page, 'node-1'), ['node-1 is alive.', 'node-1 is dead.', 'node-1 is alive.'])
      t.match(await textsOn(page, /^node-1 .* unreachable/), [/It was unreachable for about \d+ s\.$/])
    })

    await t.test('the headline does not call a fleet healthy that has declared a node dead', (t) =>
      whilePaused('node-2', async () =>
        t.match(await page.locator('#condition').textContent(), /^node-2 is (dead|not responding)/),
      ),
    )

    await t.test('a diagnosis leaves out a dead node, says so, and blocks no tab', (t) =>
      whilePaused('node-3', async () => {
        const tabs = await Promise.all(Array.from({ length: 6 }, () => page.context().newPage()))
        try {
          await Promise.all(tabs.map((tab) => tab.goto(`${new URL(page.url()).origin}/#slowlog`)))
          const answered = async (tab) => {
            await tab
              .getByText(/Updated at|The console does not respond/)
              .first()
              .waitFor()
            t.match(
              await tab.locator('main').innerText(),
              'leaves out node-3, which did not respond: the fleet has declared it dead.',
            )
          }
          await Promise.all(tabs.map(answered))
        } finally {
          await Promise.all(tabs.map((tab) => tab.close()))
        }
      }),
    )

    await t.test('a restart keeps the history, and does not date a clear again', async (t) => {
      await restart('node-1')
      const clears = (await eventsOn(page)).filter(({ text }) => text === 'Cache “pages” was cleared.')
      t.strictSame(
        clears.map(({ at }) => at >= clearedFrom && at <= clearedUntil),
        [true],
      )
      t.equal((await textsOn(page, /^node-1 is dead/)).length, 2)
    })

    await t.test('the duration of a rebalancing is the time between its two events', async (t) => {
      const moveOf = async () => {
        const events = (await eventsOn(page)).filter(({ text }) => /to node-1/.test(text)).slice(-2)
        return /moved/.test(events[1]?.text) && events
      }
      const [begun, done] = await until(moveOf, 'the end of the rebalancing')
      const seconds = /less than a second/.test(done.text) ? 0 : Number(/([\d.]+) s\.$/.exec(done.text)?.[1])
      t.ok(Math.abs(done.at - begun.at - 1_000 * seconds) <= 1_000, `${done.text} after ${done.at - begun.at} ms`)
      t.notMatch(done.text, /0\.00 s/)
    })

    await t.test('after every node has been paused and restarted, each event is listed once', async (t) => {
      await restart('node-2')
      await restart('node-3')
      await page.reload()
      await page.getByText('Reported by node-1, node-2 and node-3.').waitFor()
      for (const name of names) {
        const expected = ['alive', 'dead', 'alive', 'dead', 'alive'].map((status) => `${name} is ${status}.`)
        t.strictSame(await outagesOn(page, name), expected)
      }
      t.strictSame(await textsOn(page, /“/), ['Cache “pages” was cleared.', 'Invalidated 1 tag in cache “shop”.'])
      await page.setViewportSize({ width: 320, height: 800 })
      await checkView(t, page, 'events')
    })

    await t.test('a pause of all nodes is listed with its duration', async (t) => {
      const signalAll = (signal) => {
        for (const name of names) process.kill(fleet.node(name).pid, signal)
      }
      signalAll('SIGSTOP')
      await page
        .getByText('No node is reporting now')
        .waitFor()
        .finally(() => signalAll('SIGCONT'))
      await page.getByText('The console reaches the fleet again.').waitFor()
      const [lost, found] = (await eventsOn(page)).filter(({ text }) => /console/.test(text)).slice(-2)
      t.match(found.text, `It was unreachable for about ${Math.round((found.at - lost.at) / 1_000)} s.`)
    })
  }
  await withPage(t, browser, { use })
})
