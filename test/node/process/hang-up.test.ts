import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { hangUpWithinMs } from '#node/runtime/terminal.js'
import { startProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'

const main = createRequire(import.meta.url).resolve('@ringhold/cache-node/main')
const checking = /checking the watched files/g
/** A module that stops the node's timer at SIGWINCH, so that the node no longer polls its files. */
const withoutTimer = `data:text/javascript,
  const [real, timers] = [setInterval, []];
  globalThis.setInterval = (...values) => timers[timers.push(real(...values)) - 1];
  process.on('SIGWINCH', () => { timers.forEach(clearInterval); console.error('stopped') })`

/**
 * Starts a node in a real terminal, which util-linux's `script` provides. Its standard input leads there, and its
 * output to a file. `launch` makes a shell command out of the node's.
 */
async function startInTerminal(t: Test, launch: (command: string) => string, program = main) {
  const file = join(t.testdir({ log: '' }), 'log')
  const command = launch(`"$NODE" "$MAIN" >>"$LOG" 2>&1`)
  const env = { PATH: process.env.PATH, NODE: process.execPath, MAIN: program, LOG: file }
  const terminal = spawn('script', ['--quiet', '--command', command, '/dev/null'], {
    env: { ...env, RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '0' },
  })
  t.teardown(() => terminal.kill('SIGKILL'))
  let shown = ''
  terminal.stdout.on('data', (text) => (shown += text))
  const log = () => readFileSync(file, 'utf8')
  await until(() => log().includes('"msg":"ready"') && shown.includes('\n'), 'the node is ready')
  const pid = Number.parseInt(shown, 10)
  let hasStopped = false
  t.teardown(() => hasStopped || process.kill(pid, 'SIGKILL'))
  const hangUp = async () => {
    const before = log().match(checking)?.length ?? 0
    process.kill(pid, 'SIGHUP')
    await until(() => (log().match(checking)?.length ?? 0) > before, 'the node checks its files')
  }
  const stopped = async () => {
    hasStopped = await until(() => log().includes('"msg":"stopped"'), 'the node stops')
  }
  const close = async () => {
    terminal.kill('SIGKILL')
    await once(terminal, 'exit')
  }
  return { close, hangUp, stopped, log }
}

test('SIGHUP makes a node check its files, and it keeps running', async (t) => {
  const file = join(t.testdir({ 'caches.json': '{}' }), 'caches.json')
  const node = startProcess(t, { env: { RINGHOLD_CACHES: file }, preload: [withoutTimer] })
  const { client } = await node.ready()
  node.signal('SIGWINCH')
  await until(() => node.stderr, 'the timer has stopped')
  for (const count of [1, 2]) {
    writeFileSync(file, JSON.stringify({ pages: { ttlMs: count * 1_000 } }))
    node.signal('SIGHUP')
    await until(() => node.stdout.match(/reloaded changed files/g)?.length === count, 'the node reloads the file')
  }
  t.equal((await fetch(`${client}/livez`)).status, 200)
  t.equal(await node.end('SIGTERM'), 0)
})

test('a node survives SIGHUP while its terminal is open, and stops gracefully when the terminal closes', async (t) => {
  const node = await startInTerminal(t, (command) => `echo $$; exec ${command}`)
  await node.hangUp()
  await node.hangUp()
  t.notMatch(node.log(), /leaving|stopped/)
  await node.close()
  await node.stopped()
})

test('a node stops with its terminal if only its error output leads there', async (t) => {
  const node = await startInTerminal(t, (command) => `echo $$; exec 3>&2; exec ${command} </dev/null 2>&3`)
  await node.close()
  await node.stopped()
  t.match(node.log(), /"msg":"stopped"/)
})

test('a node outlives its terminal if none of its standard streams leads there', async (t) => {
  for (const start of [(command: string) => `nohup ${command}`, (command: string) => `${command} </dev/null`]) {
    const node = await startInTerminal(t, (command) => `echo $$; exec ${start(command)}`)
    await node.close()
    // A node that is stopping would not check its files.
    await node.hangUp()
    await node.hangUp()
    t.notMatch(node.log(), /leaving|stopped/, start('node'))
  }
})

test('a node stops if its terminal closes just after the only SIGHUP', async (t) => {
  // With job control, the node has its own process group, which the closing terminal does not signal.
  const node = await startInTerminal(t, (command) => `set -m; ${command} & echo $!; wait`)
  await node.hangUp()
  await node.close()
  await node.stopped()
  t.match(node.log(), /"msg":"stopped"/)
})

test('a SIGHUP long after the terminal has closed is no hang-up', async (t) => {
  // Each reading of this program's clock is later than the last by more than the limit.
  const program = join(mkdtempSync(join(tmpdir(), 'ringhold-hang-up-')), 'program.mjs')
  t.teardown(() => rmSync(dirname(program), { recursive: true }))
  writeFileSync(
    program,
    `import { onHangUp } from '${import.meta.resolve('#node/runtime/terminal.js')}'
    let now = 0
    performance.now = () => { console.log('clock'); return (now += ${hangUpWithinMs + 1}) }
    onHangUp(() => console.log('hang-up'))
    process.on('SIGHUP', () => console.log('checking the watched files'))
    setInterval(() => {}, 1000)
    console.log('"msg":"ready"')`,
  )
  const node = await startInTerminal(t, (command) => `set -m; ${command} & echo $!; wait`, program)
  await node.close()
  await until(() => node.log().includes('clock'), 'the program notices that its terminal is gone')
  await node.hangUp()
  t.notMatch(node.log(), /hang-up/)
})
