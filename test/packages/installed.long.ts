/** Tests the packages as users get them: packed and installed in a project outside this repository. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { installerEnv, npmInstall } from '../lockfiles/install.ts'
import { RunningFleet } from '../release/running-fleet.ts'
import { stubPrograms } from '../release/stub-programs.ts'
import { printedBy } from './fresh-folder.ts'

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../..')
const names = ['@ringhold/sdk', '@ringhold/cache-node', '@ringhold/cli']

/** Creates a temporary directory. */
async function emptyFolder(t: Test): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'ringhold-packages-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  return folder
}

/** Installs packages in a folder, and fails if a dependency does not support this version of Node.js. */
function install(folder: string, packages: readonly string[]): Promise<void> {
  return npmInstall('installed', folder, ['--engine-strict', ...packages])
}

/** Builds a release, installs its packages in an empty project and returns its path. */
async function installed(t: Test): Promise<string> {
  const folder = await emptyFolder(t)
  const release = await emptyFolder(t)
  const { PATH, calls } = stubPrograms(t, { docker: '', podman: '' })
  await run('npm', ['run', 'release', '--', release, '--no-image'], { cwd: root, env: { ...installerEnv, PATH } })
  t.strictSame(calls(), [], '--no-image leaves the container engine alone')
  const packed = (await readdir(release)).filter((file) => file.endsWith('.tgz')).map((file) => join(release, file))
  t.equal(packed.length, names.length)
  await install(folder, packed)
  return folder
}

const use = `
  const seed = process.argv.at(-1)
  const cache = await Ringhold.connect({ nodes: [seed] })
  await cache.set('greeting', { text: 'hello' })
  console.log((await cache.get('greeting')).text)
  await cache.close()`

const programs = {
  'esm.mjs': `import { Ringhold } from '@ringhold/sdk'\n${use}`,
  'commonjs.cjs': `const { Ringhold } = require('@ringhold/sdk')\n;(async () => {${use}\n})()`,
  'node.mjs': `
    import { startNode } from '@ringhold/cache-node'
    const node = await startNode({ name: 'mine', port: 0, peerPort: 0, logLevel: 'warn' })
    console.log((await fetch(node.clientUrl + '/readyz')).ok ? 'hello' : 'not ready')
    await node.stop()`,
}

/** Starts a fleet with the CLI installed in a folder, and checks that each program there prints "hello". */
async function tryAll(t: Test, folder: string, programs: Readonly<Record<string, string>>): Promise<void> {
  const fleet = await RunningFleet.start(join(folder, 'node_modules/.bin/ringhold'))
  t.teardown(() => fleet.stop())
  const { nodes: [node] = [] } = await fleet.until('ready')
  for (const [file, program] of Object.entries(programs)) {
    await writeFile(join(folder, file), program)
    const { stdout, stderr } = await run(process.execPath, [file, node?.url ?? ''], { cwd: folder })
    t.strictSame({ stdout, stderr }, { stdout: 'hello\n', stderr: '' }, file)
  }
  await checkReadmeExample(t, folder, node?.url ?? '')
  await checkCliFiles(t, folder)
  await checkNodeCommand(t, folder)
}

/** Checks that `ringhold-node` runs a node, which hands over its entries at SIGTERM. No key has a second copy. */
async function checkNodeCommand(t: Test, folder: string): Promise<void> {
  const ports = await freePorts(4)
  const start = async (at: number) => {
    const env = {
      PATH: process.env.PATH,
      RINGHOLD_NAME: `node-${at}`,
      RINGHOLD_PORT: `${ports[at]}`,
      RINGHOLD_PEER_PORT: `${ports[at + 2]}`,
      RINGHOLD_COPIES: '1',
      ...(at > 0 && { RINGHOLD_SEEDS: `127.0.0.1:${ports[2]}` }),
    }
    const child = spawn(join(folder, 'node_modules/.bin/ringhold-node'), { cwd: folder, env, stdio: 'ignore' })
    t.teardown(() => void child.kill('SIGKILL'))
    const url = `http://127.0.0.1:${ports[at]}`
    await until(async () => (await fetch(`${url}/readyz`).catch(() => undefined))?.ok === true, 'the node is ready')
    return { child, url }
  }
  const [staying, leaving] = [await start(0), await start(1)]
  await using client = await Ringhold.connect({
    nodes: leaving.url,
    timeoutMs: patienceMs,
    connectTimeoutMs: patienceMs,
  })
  const keys = Array.from({ length: 200 }, (_, at) => `key-${at}`)
  await client.setMany(keys.map((key) => [key, key] as const))
  t.ok(keys.some((key) => client.ownerOf(key) === 'node-1'))
  leaving.child.kill('SIGTERM')
  t.strictSame(await once(leaving.child, 'exit'), [0, null])
  t.strictSame(await client.getMany(keys), keys)
  t.equal(staying.child.exitCode, null)
}

/** Checks that a program can run the CLI by importing it, and that the bundle has its source map and licences. */
async function checkCliFiles(t: Test, folder: string): Promise<void> {
  for (const path of ['bin/ringhold.js', 'dist/main.js']) {
    await writeFile(join(folder, 'cli.mjs'), `import '@ringhold/cli/${path}'`)
    const { stdout } = await run(process.execPath, ['cli.mjs', '--version'], { cwd: folder })
    t.match(stdout, /^\d+\.\d+\.\d+\n$/, path)
  }
  const files = await readdir(join(folder, 'node_modules/@ringhold/cli/dist'))
  for (const file of ['ringhold.js.map', 'ringhold-redis.js', 'LICENSES.txt']) t.ok(files.includes(file), file)
}

/** Checks that the README's example prints what it says, in a folder where the SDK is installed. */
async function checkReadmeExample(t: Test, folder: string, nodeUrl: string): Promise<void> {
  const [, example = ''] = /^```js\n(.*?)^```/ms.exec(await readFile(join(root, 'README.md'), 'utf8')) ?? []
  t.match(example, '→', 'the example was found')
  await writeFile(join(folder, 'example.mjs'), example.replace('http://127.0.0.1:7001', nodeUrl))
  const { stdout } = await run(process.execPath, ['example.mjs'], { cwd: folder })
  t.equal(stdout, printedBy(example), "the README's example")
}

test('the SDK, the node and the CLI work when installed from their tarballs', async (t) => {
  await tryAll(t, await installed(t), programs)
})

test('installing the repository by its git URL provides the SDK, the node and the CLI', async (t) => {
  const folder = await emptyFolder(t)
  await install(folder, [`git+${pathToFileURL(root).href}`])
  const own = { 'own.mjs': `import { Ringhold } from 'ringhold'\n${use}` }
  await run('npm', ['pkg', 'set', 'scripts.cli=ringhold --version'], { cwd: folder })
  const { stdout } = await run('npm', ['run', '--silent', 'cli'], { cwd: folder })
  t.match(stdout, /^\d+\.\d+\.\d+$/m, 'ringhold works in an npm script')
  await tryAll(t, folder, { ...programs, ...own })
})
