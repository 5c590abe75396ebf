/** Tests a console that stays open while its whole fleet restarts. */
import { join } from 'node:path'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { startConsole } from '../cli/console/start-console.ts'
import { called, FleetUnderTest, fleetPorts, stateFolder } from '../cli/ringhold.ts'
import { startBrowser, withPage } from './browser.ts'
import { button, headline, input, openView, press } from './console-page.ts'

const nodes = 4

test('the console outlives its fleet', async (t) => {
  const { port, peerPort } = await fleetPorts()
  const words = ['--nodes', `${nodes}`, '--port', `${port}`, '--peer-port', `${peerPort}`, '--no-resp', '--no-console']
  const newAccess = async () => {
    const file = join(stateFolder(t), 'tokens')
    const token = (await called(['token', 'operator', 'admin', '--file', file], {})).stdout.trim()
    return { RINGHOLD_TOKENS: file, RINGHOLD_TOKEN: token }
  }
  let fleet: FleetUnderTest
  /** Replaces the fleet with another one at the same addresses. */
  const restart = async (env = {}) => {
    await fleet?.end()
    fleet = new FleetUnderTest(stateFolder(t), words, env)
    await fleet.until('ready')
  }
  t.teardown(() => fleet.end())
  const [[consolePort], browser] = await Promise.all([freePorts(1), startBrowser(t), restart()])
  const seeds = fleet.nodes.map(({ url }) => url).join()
  const { url } = await startConsole(t, ['--nodes', seeds, '--port', `${consolePort}`])
  const run = (line, env) => called(line.split(' '), { ...env, RINGHOLD_NODES: seeds })
  const signIn = async (page, { RINGHOLD_TOKEN }) => {
    await headline(page, /requires an access token|refuse the access token/)
    await input(page, 'Access token').fill(RINGHOLD_TOKEN)
    await button(page, 'Connect').click()
    await headline(page, `Healthy: ${nodes} nodes`)
  }
  const inPage = (title, use) =>
    t.test(title, (t) => withPage(t, browser, { allowsFailedRequests: true, use: (page) => use(t, page) }))

  await inPage('after each of ten restarts, sign-in works and no event is doubled', async (t, page) => {
    /** Returns the events since a time, oldest first. */
    const eventsSince = async (time) => {
      const read = (items) => items.map((item) => [Date.parse(item.firstChild.dateTime), item.lastChild.data])
      const events = await page.locator('.log li').evaluateAll(read)
      return events.flatMap(([at, text]) => (at >= time ? text : [])).reverse()
    }
    await page.goto(url)
    await openView(page, 'events')
    await headline(page, `Healthy: ${nodes} nodes`)
    const hasTokens = [false, false, false, true, true, false, false, true, false, true]
    for (const [round, needsToken] of hasTokens.entries()) {
      const env = needsToken ? await newAccess() : {}
      await fleet.end()
      const startedAt = Date.now()
      await restart(env)
      if (needsToken) await signIn(page, env)
      await page.getByText('Reported by node-1, node-2, node-3 and 1 more.').waitFor()
      await until(async () => (await eventsSince(startedAt)).includes(`The ring has ${nodes} nodes.`), 'a full ring')
      await fleet.call(['kill', 'node-1'])
      const sizesOf = (events) => events.flatMap((text) => /^The ring has (\d+)/.exec(text)?.[1] ?? []).map(Number)
      await until(async () => sizesOf(await eventsSince(startedAt)).at(-1) === nodes - 1, 'the smaller ring')
      // Every node reports the clear after the death, so their reports of that have arrived by then.
      await run(`clear --cache round-${round}`, env)
      await page.getByText(`Cache “round-${round}” was cleared.`).waitFor()
      const events = await eventsSince(startedAt)
      const changes = events.filter((text) => /^node-\d is (joining|alive|dead)\.$|^Cache/.test(text))
      t.strictSame(changes, [...new Set(changes)], `restart ${round + 1}: each change is listed once`)
      t.ok(changes.includes('node-1 is dead.'))
      const sizes = sizesOf(events).slice(0, -1)
      t.strictSame(sizes, [...new Set(sizes)].sort(), `restart ${round + 1}: the ring only grows during the start`)
    }
  })

  await inPage('a fleet with other access tokens shows nothing of the previous one', async (t, page) => {
    const [first, second] = [await newAccess(), await newAccess()]
    await restart(first)
    await page.goto(url)
    await signIn(page, first)
    await run('clear --cache private-cache', first)
    for (const key of ['private:1', 'private:2']) await run(`set ${key} private-value`, first)
    await openView(page, 'events')
    await page.getByText('private-cache').waitFor()
    await page.evaluate(`location.hash = 'memory'`)
    await press(page, 'Scan', 'Found 2 keys')
    await openView(page, 'keys')
    await press(page, 'private:1', /^Version/)
    const editing = await page.context().newPage()
    await editing.goto(url)
    await openView(editing, 'keys')
    await press(editing, 'private:2', /^Version/)
    await input(editing, 'Value').fill('an edit')

    await restart(second)
    await headline(editing, 'The nodes refuse the access token.')
    t.notMatch(await editing.locator('body').innerText(), /private/, 'unsaved edits are hidden')
    await headline(page, 'The nodes refuse the access token.')
    const checkViews = async (when) => {
      for (const view of ['keys', 'memory', 'events', 'caches', 'overview']) {
        await openView(page, view)
        if (view === 'events') await page.getByText(/Waiting for a node|Reported by/).waitFor()
        t.notMatch(await page.content(), /private/, `${view}, ${when}`)
      }
    }
    await checkViews('before the sign-in')
    await signIn(page, second)
    await checkViews('after it')
    await until(() => input(editing, 'Value').isVisible(), 'the edit returns after the sign-in')
  })

  await inPage('a tab without the console key does not request the events during an outage', async (t, page) => {
    await fleet.end()
    const paths = []
    page.on('request', (request) => paths.push(new URL(request.url()).pathname))
    await page.goto(`${new URL(url).origin}/#events`)
    await headline(page, 'No node responds.')
    await page.getByText('which require the console key').waitFor()
    await until(() => paths.filter((path) => path === '/feed').length > 3, 'several polls')
    t.notOk(paths.includes('/events'))
  })
})
