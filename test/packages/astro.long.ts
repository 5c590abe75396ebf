/** Runs the manual's recipe for Astro's sessions with two real builds. */
import { join } from 'node:path'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import t, { test } from '#tap'
import { FreshFolder } from './fresh-folder.ts'
import { writePrintedFile } from './printed-files.ts'
import { build, buildSecrets, filesWith, type SiteServer, serve } from './site-processes.ts'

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

test('a site is built without a fleet, and a session lasts through a deploy until the logout', async (t) => {
  await using client = await Ringhold.connect({ nodes: node, cache: 'shop-sessions', timeoutMs: 30_000 })
  const start = (output: string) => serve(t, project, [`${output}/server/entry.mjs`], { RINGHOLD_NODES: node })
  await build(t, project, [astro, 'build', '--outDir', 'first'])
  await build(t, project, [astro, 'build', '--outDir', 'second'], buildSecrets)
  t.ok(filesWith(join(project, 'second'), ['shop-sessions']).length > 0, 'the search finds what the output holds')
  t.strictSame(filesWith(join(project, 'second'), Object.values(buildSecrets)), [])

  const [first, second] = await Promise.all([start('first'), start('second')])
  const cookie = await logIn(first)
  t.equal(await userAt(second, cookie), 'Ada')
  const entry = await client.getEntry(cookie.split('=')[1] ?? '')
  t.ok(entry?.ttlMs, 'the session is in the fleet, and expires')
  await fetch(`${second.url}/user`, { method: 'DELETE', headers: { ...json, cookie } })
  await until(async () => (await client.count()) === 0, 'the logout deletes the session')
  t.equal(await userAt(first, cookie), 'anonymous')
})

test('`astro dev` needs no variable', async (t) => {
  const server = await serve(t, project, [astro, 'dev', '--host', '127.0.0.1', '--port', 'PORT'])
  t.equal(await userAt(server, await logIn(server)), 'Ada')
})
