/**
 * Follows the README's quick start, from `npm start` to Ctrl-C. In between, it runs the marked code blocks of all docs
 * against that fleet, and checks that they print the text after each `→`, in order. A comment `<!-- prints: A … B -->`
 * after a block lists output that the page does not show. In both, `…` stands for any text.
 *
 * A block under `<!-- runs as printed -->` is a complete `sh`, `js` or `python` program. A `js` block under
 * `<!-- runs with a client -->` is a fragment that gets a connected `client`, with an empty cache.
 * The tutorial's blocks form one project, which has its own test.
 */
import { execFile, spawn } from 'node:child_process'
import { mkdir, readdir, readFile, realpath, rm, writeFile } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { isFree } from '#support/free-ports.ts'
import { requirePrograms } from '#support/programs.ts'
import { patienceMs, until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { npmStart } from './npm-start.ts'

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../..')
const blocks = /<!-- runs (as printed|with a client) -->\n```(\w+)\n(.*?)```(?:\n<!-- prints: (.*?) -->)?/gs

/**
 * Makes a shell example stop at its first failure. Exit code 4 is allowed: the CLI uses it to report a degraded fleet,
 * which is expected after `kill`.
 */
const untilFailure = `trap 'status=$?; [ $status = 4 ] || exit $status' ERR\n`

interface Example {
  readonly page: string
  readonly language: string
  readonly text: string
  /** Output that the page does not show. */
  readonly prints?: string | undefined
}

async function examplesOf(page: string): Promise<Example[]> {
  const text = await readFile(join(root, page), 'utf8')
  return [...text.matchAll(blocks)].map(([, mark, language = '', code = '', prints], index) => {
    const preamble = mark === 'with a client' ? connectTo(`${basename(page, '.md').toLowerCase()}-${index}`) : ''
    return { page, language, text: preamble + code, prints }
  })
}

function connectTo(cache: string): string {
  return `import { Ringhold } from '@ringhold/sdk'
const client = await Ringhold.connect({ nodes: ['http://127.0.0.1:7001'], cache: '${cache}' })
`
}

/** Returns the arguments for `env` that run an example, given its code and a file that holds the code. */
function commandFor(language: string, code: string, file: string): string[] {
  if (language === 'js') return [process.execPath, file]
  if (language === 'python') return ['python3', '-c', code]
  return ['bash', '-c', `${untilFailure}${code}`]
}

requirePrograms('curl', 'python3', 'redis-cli')
const readme = (await readFile(join(root, 'README.md'), 'utf8')).replace(/\s+/g, ' ')
const fleet = await npmStart(t)
// A program in this folder resolves the SDK in the same way as an application that has installed it.
const folder = join(root, '.tap/examples')
await mkdir(folder, { recursive: true })
t.teardown(() => rm(folder, { recursive: true, force: true }))

// The guide's step puts `ringhold` on the PATH, here with a temporary folder as npm's global one.
const guide = await readFile(join(root, 'docs/getting-started.md'), 'utf8')
const prefix = stateFolder(t)
const env = { ...fleet.env, npm_config_prefix: prefix, PATH: `${prefix}/bin:${process.env.PATH}` }
await run('bash', ['-c', /^npm install --global .*/m.exec(guide)?.[0] ?? 'false'], { cwd: root, env })

async function check(t: Test, { page, language, text, prints }: Example): Promise<void> {
  const code = fleet.moved(text)
  const program = join(folder, 'example.mjs')
  await writeFile(program, code)
  const options = { cwd: root, env, timeout: patienceMs }
  const { stdout, stderr } = await run('env', commandFor(language, code, program), options)
  t.notMatch(stderr, /RingholdWarning/, `${page}: no warning`)
  checkOutput(t, page, stdout, text.match(/(?<=→ ).+/g) ?? [])
  if (prints !== undefined) checkOutput(t, page, stdout, [prints])
}

function checkOutput(t: Test, page: string, stdout: string, lines: readonly string[]): void {
  let at = 0
  for (const expected of lines.flatMap((line) => line.split(/ ?… ?/))) {
    const found = stdout.indexOf(expected, at)
    t.ok(found >= 0, `${page}: ${expected}`, found < 0 ? { stdout } : {})
    if (found >= 0) at = found + expected.length
  }
}

/** Returns the ports of the nodes that `npm start` has listed. */
function clientPorts(): number[] {
  return [...fleet.output().matchAll(/^node-\d+ .*?127\.0\.0\.1:(\d+)/gm)].map(([, port]) => Number(port))
}

test("`npm start` starts five nodes on the README's ports, and prints the address of their console", async (t) => {
  t.match(readme, '```sh npm ci && npm start ```')
  const redisPorts = /^Redis protocol: ports (.+)/m.exec(fleet.output())?.[1]?.split(', ') ?? []
  t.strictSame([clientPorts().length, redisPorts.length], [5, 5])
  t.strictSame(
    readme.match(/ports \d+ to \d+/g)?.map(fleet.moved),
    [clientPorts(), redisPorts].map((ports) => `ports ${ports[0]} to ${ports.at(-1)}`),
  )
  const page = await fetch(/^Console: (\S+)/m.exec(fleet.output())?.[1] ?? '')
  t.match(await page.text(), /<title>.*Ringhold/)
})

test("the guide's step puts this clone's CLI on the PATH", async (t) => {
  const { stdout } = await run('bash', ['-c', 'command -v ringhold'], { env })
  t.equal(stdout, `${prefix}/bin/ringhold\n`)
  t.equal(await realpath(stdout.trim()), await realpath(join(root, 'cli/bin/ringhold.js')))
})

test("the README's commands for curl and redis-cli and its SDK example run as printed", async (t) => {
  const examples = await examplesOf('README.md')
  t.match(examples, [{ text: /^curl .*→/s }, { text: /^import .*→/s }])
  const [redisCli] = /(?<=`)redis-cli [^`]+/.exec(readme) ?? []
  examples.push({ page: 'README.md', language: 'sh', text: `${redisCli} # → hello` })
  for (const example of examples) await check(t, example)
})

test("the tutorial's service answers as printed, and passes its test", { timeout: 3 * patienceMs }, async (t) => {
  const page = 'docs/tutorial.md'
  const tutorial = await readFile(join(root, page), 'utf8')
  const cwd = join(folder, 'shop')
  await mkdir(cwd, { recursive: true })
  await writeFile(join(cwd, 'package.json'), '{ "type": "module" }')
  await writeFile(join(cwd, 'tsconfig.json'), /```json\n(.*?)```/s.exec(tutorial)?.[1] ?? '')
  for (const [, name = '', code = ''] of tutorial.matchAll(/```ts\n\/\/ (\S+)\n(.*?)```/gs))
    await writeFile(join(cwd, name), fleet.moved(code))
  const options = { cwd, env: { ...fleet.env, RINGHOLD_NODES: undefined, PORT: '0' }, timeout: patienceMs }
  await t.resolves(run(join(root, 'node_modules/.bin/tsc'), [], options), 'the types are right')
  const [serverWords = [], testWords = []] = [...tutorial.matchAll(/^node (.+)/gm)].map(([, words = '']) =>
    words.split(' '),
  )

  const server = spawn(process.execPath, serverWords, { ...options, stdio: ['ignore', 'pipe', 'inherit'] })
  t.teardown(() => server.kill())
  let output = ''
  server.stdout.setEncoding('utf8').on('data', (text) => (output += text))
  await until(() => output.includes('\n'), "the service's address")
  const [, requests = ''] = /```sh\n(curl .*?)```/s.exec(tutorial) ?? []
  t.match(requests, '→')
  await check(t, { page, language: 'sh', text: requests.replaceAll(':3000', `:${new URL(output.trim()).port}`) })

  const { stdout, stderr } = await run(process.execPath, ['--test-reporter=tap', ...testWords], options)
  t.match(stdout, /^# pass 5$/m)
  t.notMatch(stderr, /RingholdWarning/)
})

test('the examples in the docs run as printed', { timeout: 5 * patienceMs }, async (t) => {
  const ofPackages = ['sdk', 'services/cache-node', 'cli'].map((folder) => `${folder}/README.md`)
  const files = await readdir(join(root, 'docs'), { recursive: true })
  const pages = files.flatMap((name) => (name.endsWith('.md') ? `docs/${name}` : []))
  const examples = (await Promise.all([...ofPackages, ...pages].map(examplesOf))).flat()
  t.ok(examples.length > 5, 'there are examples')
  const client = 'examples/http-client.py'
  examples.push({ page: client, language: 'python', text: await readFile(join(root, client), 'utf8') })
  for (const example of examples) await check(t, example)
})

test('Ctrl-C stops the nodes of `npm start`', async (t) => {
  await fleet.interrupt()
  t.match(fleet.output(), 'All nodes stopped.')
  t.strictSame(await Promise.all(clientPorts().map(isFree)), Array(5).fill(true))
})
