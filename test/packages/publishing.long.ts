/** Packs a release as the workflow does, and checks what the registries would get. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { installerEnv, npmInstall } from '../lockfiles/install.ts'
import { root } from '../lockfiles/projects.ts'
import { stubPrograms } from '../release/stub-programs.ts'

const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
const repository = 'https://git.example/team/ringhold'
const image = `registry.example/team/ringhold-node:${version}`
/** The module formats of each package, as a profile of attw. 'strict' includes CommonJS and `node10` resolution. */
const profiles = { sdk: 'strict', 'cache-node': 'esm-only', cli: 'esm-only' }

test('a release for publishing', { timeout: 10 * patienceMs }, async (t) => {
  const work = mkdtempSync(join(tmpdir(), 'ringhold-publishing-'))
  t.teardown(() => rmSync(work, { recursive: true, force: true }))
  const methods = new Set<string | undefined>()
  const emptyRegistry = createServer((request, response) => {
    methods.add(request.method)
    response.writeHead(404).end('{}')
  }).listen(0, '127.0.0.1')
  t.teardown(() => emptyRegistry.close())
  await once(emptyRegistry, 'listening')
  const { PATH, calls } = stubPrograms(t, { docker: '' })
  const env = {
    ...installerEnv,
    PATH,
    RELEASE_REPOSITORY: repository,
    RELEASE_OCI_REGISTRY: 'registry.example/team',
    RELEASE_NPM_REGISTRY: `http://127.0.0.1:${(emptyRegistry.address() as AddressInfo).port}`,
  }
  /** Returns a program's output, and rejects unless its exit code is 0. */
  const run = (program: string, ...args: string[]): Promise<string> =>
    promisify(execFile)(program, args, { cwd: work, env }).then(
      ({ stdout, stderr }) => stdout + stderr,
      (error) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
    )
  const read = (path: string): string => readFileSync(join(work, path), 'utf8')
  const archiveOf = (name: string): string =>
    `release/${name === 'chart' ? 'chart/ringhold' : `ringhold-${name}`}-${version}.tgz`
  const names = [...Object.keys(profiles), 'chart']
  await run('npm', '--prefix', root, 'run', 'release', '--', 'release', '--image')
  for (const name of names) {
    mkdirSync(join(work, name))
    await run('tar', '-xzf', archiveOf(name), '--strip-components=1', '-C', name)
  }

  await t.test('passes publint and attw', { timeout: 5 * patienceMs }, async (t) => {
    await npmInstall('consumers', work, ['--ignore-scripts'])
    for (const [name, profile] of Object.entries(profiles)) {
      await t.resolves(run('node_modules/.bin/publint', archiveOf(name), '--strict'), `publint: ${name}`)
      // The CLI has no `exports`, which would end the resolution of paths without an extension, and no main module.
      const entries = name === 'cli' ? ['--entrypoints', 'dist/main.js'] : []
      await t.resolves(
        run('node_modules/.bin/attw', archiveOf(name), '--profile', profile, ...entries),
        `attw: ${name}`,
      )
    }
  })

  await t.test('has the same build ID in every package', async (t) => {
    const ids = Object.keys(profiles).map((name) => JSON.parse(read(`${name}/package.json`)).ringholdBuild)
    t.match(ids.join(), /^(\w{64}),\1,\1$/)
  })

  await t.test("makes Yarn unzip the node, because the testing kit's workers cannot read a zip file", async (t) => {
    t.equal(JSON.parse(read('cache-node/package.json')).preferUnplugged, true)
  })

  await t.test('names its repository, and has no dead link in a README', async (t) => {
    for (const name of Object.keys(profiles))
      t.has(JSON.parse(read(`${name}/package.json`)), { repository: { url: `git+${repository}.git` } }, name)
    const manual = `${repository}/blob/v${version}/`
    for (const name of names) {
      const links = read(`${name}/README.md`).match(/(?<=\]\()[^)#]+/g) ?? []
      const isAlive = (link: string): boolean =>
        link.startsWith(manual)
          ? existsSync(join(root, link.slice(manual.length)))
          : URL.canParse(link) || existsSync(join(work, name, link))
      t.ok(
        links.some((link) => link.startsWith(manual)),
        `${name} links to the manual`,
      )
      t.strictSame(
        links.filter((link) => !isAlive(link)),
        [],
        name,
      )
    }
  })

  await t.test("has a source map only for the SDK's bundle, and refers to no other", async (t) => {
    const files = readdirSync(join(work, 'sdk'), { recursive: true, encoding: 'utf8' })
    t.strictSame(
      files.filter((file) => file.endsWith('.map')),
      ['dist/index.js.map'],
    )
    t.strictSame(
      files.filter((file) => /\.[jt]s$/.test(file) && read(`sdk/${file}`).includes('sourceMappingURL')),
      ['dist/index.js'],
    )
  })

  await t.test(
    'has a chart that uses the image which the engine was told to build',
    { timeout: 5 * patienceMs },
    async (t) => {
      const label = '--label=org.opencontainers.image'
      t.strictSame(calls(), [
        'docker info',
        `docker build --tag=${image} ${label}.version=${version} ${label}.source=${repository} .`,
      ])
      const helm = (await promisify(execFile)(process.execPath, [join(root, 'scripts/helm.js')])).stdout.trim()
      await t.resolves(run(helm, 'lint', '--strict', archiveOf('chart')))
      t.match(await run(helm, 'template', 'cache', archiveOf('chart')), image)
      const mirrored = await run(helm, 'template', 'cache', archiveOf('chart'), '--set=image.registry=mirror.example')
      t.match(mirrored, /mirror\.example\S*\/ringhold-node/)
      t.match(await run(helm, 'show', 'chart', archiveOf('chart')), `sources:\n- ${repository}`)
      t.strictSame(
        readdirSync(join(root, 'deploy/helm')).filter((file) => !existsSync(join(work, 'chart', file))),
        [],
      )
    },
  )

  await t.test('passes `npm publish --dry-run`', async (t) => {
    const output = await run(
      'npm',
      '--prefix',
      root,
      'run',
      '--loglevel=notice',
      'release:publish',
      '--',
      'release',
      '--dry-run',
    )
    for (const name of Object.keys(profiles)) t.match(output, `+ @ringhold/${name}@${version}`)
    t.equal(output.match(/public access \(dry-run\)/g)?.length, 3)
    t.notMatch(output, /auto-corrected/)
    t.strictSame([...methods], ['GET'])
  })
})
