/** Tests that the console's access token can be changed, and that a refusal gives its reason. */
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { called, startFleet, stateFolder } from '../cli/ringhold.ts'
import { startBrowser, withPage } from './browser.ts'
import { button, checkView, consoleOf, headline, input, openView, press } from './console-page.ts'

test('the console of a fleet with access tokens', async (t) => {
  const file = join(stateFolder(t), 'tokens')
  const tokens = {}
  for (const [name, permission] of Object.entries({ admin: 'admin', read: 'read', shop: 'shop:write' }))
    tokens[name] = (await called(['token', name, permission, '--file', file], {})).stdout.trim()
  const env = { RINGHOLD_TOKENS: file, RINGHOLD_TOKEN: tokens.admin }
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '2'], env), startBrowser(t)])
  const url = new URL(consoleOf(fleet))
  const client = await Ringhold.connect({ nodes: [fleet.node('node-1').url], token: tokens.admin, timeoutMs: 20_000 })
  t.teardown(() => client.close())

  /** Changes the access token as another tab would. */
  const useToken = (token) => {
    const headers = { 'ringhold-console-key': url.hash.slice('#key='.length) }
    return fetch(`${url.origin}/token`, { method: 'POST', headers, body: JSON.stringify({ token }) })
  }
  const inView = (title, { token, view }, use) =>
    t.test(title, async (t) => {
      await useToken(token)
      const open = async (page) => {
        await page.goto(url.href)
        await openView(page, view)
        await use(t, page)
      }
      await withPage(t, browser, { allowsFailedRequests: true, use: open })
    })

  await inView(
    'an access token can be changed and removed',
    { token: tokens.read, view: 'clients' },
    async (t, page) => {
      await page.getByText(/^Permission denied/).waitFor()
      await button(page, 'Change access token').click()
      await input(page, 'Access token').fill('rh_✓')
      await press(page, 'Connect', /not accepted\. It is empty, or has a character that no access token has/)
      await checkView(t, page, 'the form for the access token')
      await input(page, 'Access token').fill(tokens.admin)
      await press(page, 'Connect', /^Found \d+ connection/)
      await button(page, 'Change access token').click()
      await button(page, 'Sign out').click()
      await headline(page, 'This fleet requires an access token.')
      t.equal(await page.locator('tbody tr').count(), 0)
    },
  )

  await inView(
    'the experiment says why its writes failed',
    { token: tokens.read, view: 'experiment' },
    async (t, page) => {
      await press(page, 'Write 5,000 keys', '5,000 writes failed')
      t.match(await page.getByLabel('Experiment log').textContent(), /writes failed\. Permission denied: .*write/)
    },
  )

  await inView(
    'the misses say that they cover only readable caches',
    { token: tokens.shop, view: 'misses' },
    async (t, page) => {
      await page.getByText('Updated at').waitFor()
      t.match(await page.locator('main').innerText(), 'covers only the caches that the access token may read')
    },
  )

  await inView(
    'a weaker access token leaves no names on the page',
    { token: tokens.admin, view: 'keys' },
    async (t, page) => {
      await client.set('secret:kept', 1)
      await press(page, 'Find', 'secret:kept')
      await press(page, 'secret:kept', /^Version/)
      await openView(page, 'slowlog')
      const isLogged = async () => {
        const { pid } = fleet.node('node-2')
        process.kill(pid, 'SIGSTOP')
        setTimeout(() => process.kill(pid, 'SIGCONT'), 300)
        await Promise.all(Array.from({ length: 20 }, (_, at) => client.set(`secret:${at}`, 1)))
        await press(page, 'Refresh', 'Updated at')
        return /secret:/.test(await page.content())
      }
      await until(isLogged, 'a slow write')
      await useToken(tokens.shop)
      await page.getByText('Found no slow commands.').waitFor()
      t.notMatch(await page.content(), /secret:/)
      await openView(page, 'keys')
      await page.getByText(/^Permission denied/).waitFor()
      t.notMatch(await page.content(), /secret:/)
    },
  )

  await inView(
    'an edit outlasts the change to an access token that may save it',
    { token: tokens.read, view: 'keys' },
    async (t, page) => {
      await input(page, 'Key prefix or pattern').fill('secret:kept')
      await press(page, 'Find', 'Showing 1 key.')
      await press(page, 'secret:kept', /^Version/)
      await input(page, 'Value').fill('2')
      await press(page, 'Save', 'Saving failed. Permission denied')
      await button(page, 'Change access token').click()
      await input(page, 'Access token').fill(tokens.admin)
      await button(page, 'Connect').click()
      await input(page, 'Access token').waitFor({ state: 'hidden' })
      await press(page, 'Save', /^Saved/)
      t.equal(await client.get('secret:kept'), 2)
    },
  )
})
