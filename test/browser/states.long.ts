/** Tests that the console explains every state that is not normal. */
import { exec } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Ringhold } from '@ringhold/sdk'
import type { Page } from 'playwright-core'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { startNode } from '#node/index.js'
import { freePorts } from '#support/free-ports.ts'
import { type Test, test } from '#tap'
import { startConsole } from '../cli/console/start-console.ts'
import { called, startFleet, stateFolder } from '../cli/ringhold.ts'
import { endNode } from '../node/end-node.ts'
import { startBrowser, withPage } from './browser.ts'
import { button, checkView, consoleOf, headline, input, openView, press } from './console-page.ts'

/** Checks that a page shows a healthy fleet, and that it can add and edit a key. */
async function useFleet(t: Test, page: Page, nodes: number): Promise<void> {
  await headline(page, `Healthy: ${nodes} nodes`)
  await openView(page, 'events')
  await page.getByText('Reported by').waitFor()
  await openView(page, 'keys')
  await button(page, 'New key').click()
  await input(page, 'Key').fill('greeting')
  await press(page, 'Save', /^Saved/)
  await input(page, 'Value').fill('edited')
  await button(page, 'Save').click()
  await page.getByRole('row', { name: 'greeting string edited' }).waitFor()
  t.pass('the key is edited')
}

test('the console of a local fleet', async (t) => {
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '3']), startBrowser(t)])
  const url = consoleOf(fleet)
  await fleet.call(['set', 'key:1', 'mine'])

  await t.test('a page without the console key says that it is read-only, until it gets the key', async (t) => {
    const use = async (page: Page) => {
      await page.goto(`${new URL(url).origin}/#keys`)
      await press(page, 'key:1', /^Version/)
      t.notOk(await input(page, 'Value').isEditable())
      await page.getByText(/^Read-only: .* open the full address/).waitFor()
      await checkView(t, page, 'read-only')
      await page.goto(url)
      await input(page, 'Value').fill('mine')
      t.ok(await button(page, 'Save').isEnabled())
      t.equal(await page.getByText('Read-only').count(), 0)
    }
    await withPage(t, browser, { use })
  })

  await t.test('many tabs do not block each other', async (t) => {
    const use = async (page: Page) => {
      await page.goto(url)
      for (let tabs = 0; tabs < 7; tabs++) {
        const tab = await page.context().newPage()
        await tab.goto(`${new URL(url).origin}/#events`)
        await tab.getByText('Reported by').waitFor()
      }
      await openView(page, 'keys')
      await page.getByText('Showing 1 key.').waitFor()
    }
    await withPage(t, browser, { use })
  })

  await t.test('a stopped or restarted console is explained, and an edit survives it', async (t) => {
    const [port] = await freePorts(1)
    const start = () => startConsole(t, ['--port', `${port}`], { RINGHOLD_STATE_DIR: fleet.folder })
    const first = await start()
    const use = async (page: Page) => {
      await page.goto(first.url)
      await page.locator('.figures').waitFor()
      first.child.kill('SIGSTOP')
      await headline(page, 'The console does not respond.')
      t.notOk(await page.locator('.figures').isVisible(), 'old figures are hidden')
      first.child.kill('SIGCONT')
      await openView(page, 'keys')
      await press(page, 'key:1', /^Version/)
      await input(page, 'Tags').fill('kept')
      await first.stop()
      await page.getByText('start it again, and open the new address').waitFor()
      await press(page, 'Save', 'Saving failed. The console does not respond.')
      const second = await start()
      await page.getByText(/^Read-only: the console has restarted/).waitFor()
      t.ok(await button(page, 'Save').isDisabled())
      await page.goto(second.url)
      await press(page, 'Save', /^Saved/)
      await page.getByRole('row', { name: /^key:1 .* kept/ }).waitFor()
    }
    await withPage(t, browser, { use, allowsFailedRequests: true })
  })

  await t.test('the experiment reports only what has happened, and counts the lost keys', async (t) => {
    const client = await Ringhold.connect({ nodes: [fleet.node('node-1').url], timeoutMs: 20_000 })
    t.teardown(() => client.close())
    const use = async (page: Page) => {
      const log = page.getByLabel('Experiment log')
      await page.goto(url)
      await openView(page, 'experiment')
      await page.route('**/supervisor', (route) => route.abort(), { times: 1 })
      await press(page, 'Kill node-2', /^.{8}(node-2 was not killed|Killed)/)
      t.notMatch(await log.textContent(), /Killed/)
      await page.getByText('1 key in all caches, plus 1 replica on').waitFor()
      await press(page, 'Write 5,000 keys', 'Stored 5,000 keys')
      t.equal(await client.get('key:1'), 'mine')

      await press(page, 'Kill node-2', 'Killed node-2')
      await openView(page, 'overview')
      await openView(page, 'experiment')
      await log.getByText("with 2 copies of every key. None of the experiment's 5,000 keys was lost.").waitFor()
      await press(page, 'Start node-2', 'node-2 joined the fleet')
      await log.locator('li:first-child', { hasText: 'None of the' }).waitFor()

      // A frozen node cannot copy its keys in the time between the two clicks.
      await page.route('**/supervisor', (route) => {
        if (route.request().postData()?.includes('node-2')) process.kill(fleet.node('node-3').pid as number, 'SIGSTOP')
        return route.continue()
      })
      await button(page, 'Kill node-2').click()
      await log.getByText('Killed node-2').nth(1).waitFor()
      await press(page, 'Kill node-3', 'but no key has a replica')
      const lost = 5_000 - (await client.cache('ringhold-experiment').count())
      t.ok(lost > 0 && lost < 5_000)
      t.match(await log.textContent(), `${lost.toLocaleString('en-US')} of the experiment's 5,000 keys were lost.`)
      await checkView(t, page, 'experiment')
      await page.unroute('**/supervisor')
      const logged = await log.textContent()
      await page.reload()
      await log.getByText('but no key has a replica').waitFor()
      t.equal(await log.textContent(), logged, 'the log outlasts a reload')
      await press(
        page,
        'Start node-2',
        `${lost.toLocaleString('en-US')} of the experiment's 5,000 keys are missing. This step lost none`,
      )
    }
    await withPage(t, browser, { use, allowsFailedRequests: true })
  })

  await t.test('with all nodes down, no figure is shown, and a new page can start every node', async (t) => {
    await fleet.call(['kill', 'node-2'])
    await fleet.call(['kill', 'node-3'])
    const use = async (page: Page) => {
      await page.goto(url)
      await openView(page, 'experiment')
      await button(page, 'Kill node-1').click()
      await headline(page, /^All nodes are down\.$/)
      await page.getByText(/All nodes are down\. All of the experiment's 5,000 keys were lost\./).waitFor()
      t.notMatch(await page.locator('main').innerText(), /alive|replicas|\bup\b/)
      t.equal(await page.evaluate('document.activeElement.id'), 'main', 'the focus stays in the view')
      await page.reload()
      await openView(page, 'events')
      await page.getByText('No node responds to the console.').first().waitFor()
      await page.getByText('No node is reporting now, so the latest events may be missing.').waitFor()
      for (const view of ['overview', 'events', 'experiment']) {
        await openView(page, view)
        await page.getByText(/Start a node here, or run: RINGHOLD_STATE_DIR=\S+ .* start node-1$/).waitFor()
        t.equal(await page.getByRole('button', { name: /^Start node-/ }).count(), 3, view)
      }
      const [, command] = /or run: (.*) start node-1$/.exec(await page.locator('.outage p').first().innerText())
      const elsewhere = await promisify(exec)(`${command} --version`, { cwd: fleet.folder })
      t.match(elsewhere.stdout, /^\d+\.\d+/, 'the command works in another folder')
      t.notMatch(command, /npx/)
      await checkView(t, page, 'all nodes down')
      await press(page, 'Start node-1', 'node-1 joined the fleet')
      await press(page, 'Start node-2', 'node-2 joined the fleet')
      await button(page, 'Start node-3').click()
      await headline(page, 'Healthy: 3 nodes')
    }
    await withPage(t, browser, { use, allowsFailedRequests: true })
  })
})

test('the console of a fleet with TLS, a client certificate and access tokens reports a wrong token', async (t) => {
  const folder = stateFolder(t)
  await makeCertificates(folder, [['n1']])
  const tokens = join(folder, 'tokens')
  const token = (await called(['token', 'operator', 'admin', '--file', tokens], {})).stdout.trim()
  const tls = {
    RINGHOLD_TLS_CERT: join(folder, 'n1.pem'),
    RINGHOLD_TLS_KEY: join(folder, 'n1-key.pem'),
    RINGHOLD_TLS_CA: join(folder, 'ca.pem'),
  }
  const env = { ...tls, RINGHOLD_TLS_MUTUAL: '1', RINGHOLD_TOKENS: tokens, RINGHOLD_TOKEN: token }
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '2'], env), startBrowser(t)])
  const [port] = await freePorts(1)
  const words = ['--nodes', fleet.node('node-1').url, '--port', `${port}`, '--token', 'rh_revoked']
  const { url } = await startConsole(t, words, tls)
  const use = async (page: Page) => {
    await page.goto(url)
    await input(page, 'Access token').fill('rh_wrong')
    await press(page, 'Connect', 'This access token was not accepted.')
    await headline(page, 'The nodes refuse the access token.')
    await checkView(t, page, 'a wrong access token')
    await input(page, 'Access token').fill(token)
    await button(page, 'Connect').click()
    await useFleet(t, page, 2)
  }
  await withPage(t, browser, { use, allowsFailedRequests: true })
})

test('the console reaches nodes through --address-map, and says when none responds', async (t) => {
  const [port, unused, nodePort = 0] = await freePorts(3)
  const nodes: Awaited<ReturnType<typeof startNode>>[] = []
  for (const host of ['127.0.0.1', '127.0.0.2']) {
    // Each node is named after its address, and advertises a port at which nothing listens.
    const addresses = { host, port: nodePort, peerPort: 0, url: `http://${host}:${unused}` }
    const seeds = nodes.map(({ peerUrl }) => peerUrl)
    const node = await startNode({ name: host, ...addresses, seeds, logLevel: 'silent' })
    t.teardown(() => endNode(node))
    nodes.push(node)
  }
  const words = ['--nodes', `http://127.0.0.1:${nodePort}`, '--address-map', `http://{name}:${nodePort}`]
  const [{ url }, browser] = await Promise.all([startConsole(t, [...words, '--port', `${port}`]), startBrowser(t)])
  const use = async (page: Page) => {
    await page.goto(url)
    await useFleet(t, page, 2)
    await Promise.all(nodes.map((node) => node.cut()))
    await headline(page, /^No node responds\.$/)
    t.notMatch(await page.getByText('connection refused').textContent(), /npx/)
    t.notOk(await page.getByRole('table', { name: 'Keys' }).isVisible())
  }
  await withPage(t, browser, { use, allowsFailedRequests: true })
})
