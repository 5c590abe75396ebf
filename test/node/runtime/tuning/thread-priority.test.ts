import { execFileSync } from 'node:child_process'
import { getPriority } from 'node:os'
import { test } from 'tap'

test('helper threads get a lower priority on Linux, and the event loop keeps its own', async (t) => {
  const program = `
    import { readdirSync } from 'node:fs'
    import { getPriority } from 'node:os'
    import { lowerHelperThreadPriority } from '${import.meta.resolve('#node/runtime/tuning/thread-priority.js')}'
    lowerHelperThreadPriority()
    const threads = process.platform === 'linux' ? readdirSync('/proc/self/task').map(Number) : []
    const helpers = new Set(threads.filter((id) => id !== process.pid).map((id) => getPriority(id)))
    console.log(JSON.stringify({ main: getPriority(), helpers: [...helpers] }))`
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' })
  const main = getPriority()
  t.strictSame(JSON.parse(output), { main, helpers: process.platform === 'linux' ? [Math.min(19, main + 5)] : [] })
})
