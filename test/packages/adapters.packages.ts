/** Tests the SDK's adapters with the real libraries that they integrate with, and compiles the manual's examples. */
import { readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'tap'
import { releasedBuild, releases } from '../long/released-build.ts'
import { FreshFolder } from './fresh-folder.ts'

const root = resolve(import.meta.dirname, '../../..')
/** The pages whose JavaScript is for browsers or other clients. */
const withoutSdk = ['http-api.md', 'redis-clients.md']

test("the adapters pass the libraries' own test suites, and the manual's examples compile", async (t) => {
  process.env.RELEASED_SDK = join(await releasedBuild(releases.withPubSub), 'sdk/dist')
  const folder = await FreshFolder.with(t, 'test/packages/adapters', '@ringhold/cache-node')
  for (const suite of ['vitest run --testTimeout=60000 --no-file-parallelism', 'node bentocache.js']) {
    const output = await folder.run(suite)
    t.match(output, /passed/i, suite)
    t.notMatch(output, /failed/i, suite)
  }
  const manual = readdirSync(join(root, 'docs')).filter((name) => name.endsWith('.md') && !withoutSdk.includes(name))
  const pages = ['README.md', 'sdk/README.md', ...manual.map((name) => `docs/${name}`)]
  t.match(await folder.run(`node snippets.js ${root} ${pages.join(' ')}`), /^\d\d+ snippets compile\n$/)
})
