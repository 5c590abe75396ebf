import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { logStallMsMax, logWaitMsMin } from '#node/runtime/log-output.js'
import { type Test, test } from '#tap'

const lines = 2_000

/** A program that logs more than a pipe or a terminal holds, says so on stderr, and then runs `ending`. */
function programOf(ending: string): string[] {
  const source = `
    import { endLog, logOutput } from '${import.meta.resolve('#node/runtime/log-output.js')}'
    for (let line = 1; line <= ${lines}; line++) logOutput.write(String(line).padStart(999) + '\\n')
    console.error('logged')
    ${ending}`
  return ['--input-type=module', '--eval', source]
}

function start(t: Test, ending: string) {
  const child = spawn(process.execPath, programOf(ending))
  t.teardown(() => child.kill('SIGKILL'))
  return child
}

const afterLongShutdown = `await endLog(${logStallMsMax}); process.exit(7)`

test('a process exits with its own code although its log is not read', async (t) => {
  const children = [afterLongShutdown, 'setTimeout(() => process.exit(7), 50)'].map((ending) => start(t, ending))
  for (const [code] of await Promise.all(children.map((child) => once(child, 'exit')))) t.equal(code, 7)
})

test('a slow reader gets every line, even if it takes longer than a stalled reader may', async (t) => {
  const child = start(t, afterLongShutdown)
  await once(child.stderr, 'data')
  let read = ''
  for (const endAt = performance.now() + logWaitMsMin + 500; performance.now() < endAt; await pause(150))
    read += child.stdout.read() ?? ''
  t.ok(read.length < lines * 1_000, 'lines are still waiting')
  read += await text(child.stdout)
  t.strictSame(
    read.trimEnd().split('\n').map(Number),
    Array.from({ length: lines }, (_, at) => at + 1),
  )
})

test('a process ends although a stalled terminal blocks its log', async (t) => {
  // `script` stops reading its terminal once its own output is full. The exit status goes to descriptor 3.
  const [, , SOURCE] = programOf(afterLongShutdown)
  const command = '"$NODE" --input-type=module --eval "$SOURCE" 2>/dev/null & wait $! 2>/dev/null; echo $? >&3'
  const terminal = spawn('script', ['--quiet', '--command', command, '/dev/null'], {
    env: { PATH: process.env.PATH, NODE: process.execPath, SOURCE },
    stdio: ['pipe', 'pipe', 'ignore', 'pipe'],
  })
  t.teardown(() => terminal.kill('SIGKILL'))
  t.equal(String(await once(terminal.stdio[3] as NodeJS.EventEmitter, 'data')), '137\n')
})
