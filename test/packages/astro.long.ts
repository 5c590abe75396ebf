/** Runs the manual's recipe for Astro's sessions with real builds. */
import { join } from 'node:path'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { FreshFolder } from './fresh-folder.ts'
import { writePrintedFile } from './printed-files.ts'
import {
  build,
  buildSecrets,
  filesWith,
  type SiteServer,
  serve,
  usePreviousSdk,
  useWholeNames,
} from './site-processes.ts'

const { path: project, node } = await FreshFolder.with(t, 'astro')
writePrintedFile(project, 'astro.config.mjs')
const astro = 'node_modules/.bin/astro'
/** Astro checks the origin of a write with any other content type. */
const json = { 'content-type': 'application/json' }

/** Logs in, and returns the session's cookie. */
async function logIn({ url }: SiteServer): Promise<string> {
  const { headers } = await fetch(`${url}/user`, { method: 'PUT', headers: json })
  return headers.get('set-cookie')?.split(';')[0] ?? ''
}

async function userAt({ url }: SiteServer, cookie: string): Promise<string> {
  return (await fetch(`${url}/user`, { headers: { cookie } })).text()
}

const start = (t: Test, output: string, RINGHOLD_UNSTORAGE_NAME = 'shop') =>
  serve(t, project, [`${output}/server/entry.mjs`], { RINGHOLD_NODES: node, RINGHOLD_UNSTORAGE_NAME })

test('a site is built without a fleet, and a session lasts through a deploy until the logout', async (t) => {
  await using client = await Ringhold.connect({ nodes: node, cache: 'shop-sessions', timeoutMs: 30_000 })
  const usePrintedName = useWholeNames(join(project, 'astro.config.mjs'))
  await build(t, project, [astro, 'build', '--outDir', 'first'])
  usePrintedName()
  await build(t, project, [astro, 'build', '--outDir', 'second'], buildSecrets)
  t.ok(
    filesWith(join(project, 'second'), ['@ringhold/sdk/unstorage']).length > 0,
    'the search finds what the output holds',
  )
  t.strictSame(filesWith(join(project, 'second'), Object.values(buildSecrets)), [])

  const [first, second] = await Promise.all([start(t, 'first'), start(t, 'second')])
  const cookie = await logIn(first)
  t.equal(await userAt(second, cookie), 'Ada')
  const entry = await client.getEntry(cookie.split('=')[1] ?? '')
  t.ok(entry?.ttlMs, 'the session is in the fleet, and expires')
  await fetch(`${second.url}/user`, { method: 'DELETE', headers: { ...json, cookie } })
  await until(async () => (await client.count()) === 0, 'the logout deletes the session')
  t.equal(await userAt(first, cookie), 'anonymous')
})

test('two environments of one build share no session', async (t) => {
  for (const output of ['first', 'second']) {
    const [staging, production] = await Promise.all([start(t, output, 'shop-staging'), start(t, output)])
    for (const [own, other] of [
      [staging, production],
      [production, staging],
    ] as const) {
      const cookie = await logIn(own)
      await until(async () => (await userAt(own, cookie)) === 'Ada', 'the session is stored')
      t.equal(await userAt(other, cookie), 'anonymous')
    }
  }
})

test('a server without a name starts, but a request that uses a session fails', async (t) => {
  const server = await start(t, 'second', '')
  t.equal(
    (await fetch(`${server.url}/user`, { headers: { cookie: `astro-session=${crypto.randomUUID()}` } })).status,
    500,
  )
  t.equal((await fetch(`${server.url}/user`, { method: 'PUT', headers: json })).status, 500)
  await until(() => server.log().includes('RINGHOLD_UNSTORAGE_NAME is not set'), 'the reason is logged')
})

test('an upgrade from the previous SDK loses no session', async (t) => {
  const undos = [await usePreviousSdk(project), useWholeNames(join(project, 'astro.config.mjs'))]
  await build(t, project, [astro, 'build', '--outDir', 'previous'])
  const servers = [await start(t, 'previous')]
  const cookies = await Promise.all(servers.map(logIn))
  for (const undo of undos) undo()
  servers.push(...(await Promise.all([start(t, 'first'), start(t, 'second')])))
  cookies.push(...(await Promise.all(servers.slice(1).map(logIn))))
  for (const server of servers) for (const cookie of cookies) t.equal(await userAt(server, cookie), 'Ada')
})

test('`astro dev` needs no variable', async (t) => {
  const server = await serve(t, project, [astro, 'dev', '--host', '127.0.0.1', '--port', 'PORT'])
  t.equal(await userAt(server, await logIn(server)), 'Ada')
})
