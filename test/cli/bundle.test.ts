/** Tests the single file that `ringhold` runs. Most other tests of the CLI call its compiled modules. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from '#tap'
import { type Ran, stateFolder } from './ringhold.ts'

const cli = fileURLToPath(new URL('../../cli/', import.meta.url))
const bin = join(cli, 'bin/ringhold.js')
const read = (path: string): string => readFileSync(join(cli, path), 'utf8')
const { version, dependencies } = JSON.parse(read('package.json')) as { version: string; dependencies: object }

function node(words: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Ran> {
  return new Promise((resolve) => {
    const child = execFile(process.execPath, words, { env }, (_error, stdout, stderr) =>
      resolve({ code: child.exitCode, stdout, stderr }),
    )
  })
}

const preloadOf = (code: string): string => `--import=data:text/javascript,${encodeURIComponent(code)}`

test('the command starts without its compiled modules and without the code of any library', async (t) => {
  const folder = stateFolder(t)
  for (const path of ['package.json', 'bin/ringhold.js', 'dist/ringhold.js'])
    cpSync(join(cli, path), join(folder, path))
  // The console serves the ring's files to the browser, so the CLI looks up where they are.
  const sdk = join(folder, 'node_modules/@ringhold/sdk')
  mkdirSync(sdk, { recursive: true })
  writeFileSync(join(sdk, 'package.json'), '{ "exports": { "./ring": "./ring.js" } }')
  writeFileSync(join(sdk, 'ring.js'), '')
  // The launcher checks the version of Node.js before it loads the bundle, with two small files of the node's package.
  for (const path of ['package.json', 'bin/require-node.js', 'bin/node-version.js'])
    cpSync(join(cli, '../services/cache-node', path), join(folder, 'node_modules/@ringhold/cache-node', path))
  const ran = await node([join(folder, 'bin/ringhold.js'), '--version'])
  t.strictSame(ran, { code: 0, stdout: `${version}\n`, stderr: '' })
})

test('the bundle leaves out the Redis client, and a static import of node:tls, which slow down every start', async (t) => {
  const bundle = read('dist/ringhold.js')
  t.ok(bundle.includes('"./ringhold-redis.js"'))
  t.notOk(/from\s*"node:tls"/.test(bundle))
})

test('a stack trace names the functions, and with source maps also the lines of the source', async (t) => {
  const fault = preloadOf("JSON.parse = () => { throw new Error('planted') }")
  const { stderr } = await node([fault, bin, '--version'])
  t.match(stderr, 'ringhold: unexpected error: Error: planted')
  // The bundler appends a number to a name that several modules use.
  t.match(stderr, /at versionText\d* .*\n +at programFor\d* .*\n +at run\d* /)
  const lines = read('src/program.ts').split('\n')
  const line = lines.findIndex((text) => text.includes('JSON.parse(')) + 1
  const mapped = await node(['--enable-source-maps', fault, bin, '--version'])
  t.match(mapped.stderr, `at versionText (${join(cli, 'src/program.ts')}:${line}:`)
})

test('an agent that a preloaded module has installed is used, although its undici is another copy', async (t) => {
  const hosts: unknown[] = []
  const server = createServer(({ headers }, response) => {
    hosts.push(headers.host)
    response.end('{}')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const host = `node.test:${(server.address() as AddressInfo).port}`
  const NODE_OPTIONS = preloadOf(`
    import { Agent, setGlobalDispatcher } from ${JSON.stringify(import.meta.resolve('undici'))}
    const lookup = (host, options, done) => done(null, [{ address: '127.0.0.1', family: 4 }])
    setGlobalDispatcher(new Agent({ connect: { lookup } }))`)
  await node([bin, 'members', '--seeds', `http://${host}`], { NODE_OPTIONS })
  t.strictSame(new Set(hosts), new Set([host]))
})

test('the licences of the bundled libraries lie beside the bundle', async (t) => {
  const licences = read('dist/LICENSES.txt')
  const libraries = Object.keys(dependencies).filter((name) => !name.startsWith('@ringhold/'))
  for (const name of [...libraries, 'lru-cache', 'llhttp']) t.match(licences, new RegExp(`^${name}[ ,]`, 'm'), name)
})
