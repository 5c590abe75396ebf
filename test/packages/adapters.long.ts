/** Tests the SDK's adapters with the real libraries that they integrate with, and compiles the manual's examples. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { test } from '#tap'
import { root } from '../lockfiles/projects.ts'
import { releasedBuild, releases } from '../long/released-build.ts'
import { FreshFolder, printedBy } from './fresh-folder.ts'
import { copyRecipe } from './printed-files.ts'

/** The pages whose JavaScript is for browsers or other clients. */
const withoutSdk = ['http-api.md', 'other-languages.md', 'redis-clients.md']

const folder = await FreshFolder.with(t, 'adapters')

test("the README names the SDK's tarball, and its example runs where that is installed", async (t) => {
  const readme = readFileSync(join(root, 'README.md'), 'utf8')
  t.equal(/^npm install \.\/(\S+)/m.exec(readme)?.[1], folder.sdk)
  const [, example = ''] = /`node example\.mjs`.*?```js\n(.*?)```/s.exec(readme) ?? []
  t.match(example, '→')
  writeFileSync(join(folder.path, 'example.mjs'), example.replace(/http:\/\/127\.0\.0\.1:\d+/g, folder.node))
  t.equal(await folder.run('node example.mjs'), printedBy(example))
})

test("the adapters pass the libraries' own test suites", async (t) => {
  const variables = {
    RELEASED_SDK: join(await releasedBuild(releases.previous), 'sdk/dist'),
    EVERY_METHOD: join(import.meta.dirname, '../end-to-end/every-method.ts'),
  }
  copyRecipe('socket-io-worker.js', folder.path, 'worker.js')
  copyRecipe('end-other-sessions.ts', folder.path)
  for (const suite of ['vitest run', 'node bentocache.js']) {
    const output = await folder.run(suite, variables)
    t.match(output, /passed/i, suite)
    t.notMatch(output, /failed|skipped/i, suite)
  }
})

test("the manual's examples compile", async (t) => {
  const manual = readdirSync(join(root, 'docs')).filter((name) => name.endsWith('.md') && !withoutSdk.includes(name))
  const recipes = readdirSync(join(root, 'examples/recipes')).map((name) => `examples/recipes/${name}`)
  const pages = ['README.md', 'sdk/README.md', ...recipes, ...manual.map((name) => `docs/${name}`)]
  t.match(await folder.run(['node', 'snippets.js', root, ...pages]), /^\d\d+ snippets compile\n$/)
})
