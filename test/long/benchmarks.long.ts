/** Checks that each benchmark runs to completion. Its results are not checked, because they need an idle machine. */
import { execFile } from 'node:child_process'
import { devNull } from 'node:os'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import t, { test } from 'tap'
import { plainNode } from '#support/plain-node.js'

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../../..')
const timeout = 300_000
t.setTimeout(1_800_000)

const benchmarks = {
  access: ['bench/access.js', '--rounds', '1'],
  calls: ['bench/calls.js'],
  commands: ['bench/commands.js'],
  connections: ['bench/connections/main.js', '--connections', '100', '--rounds', '5'],
  memory: ['bench/memory/main.js', '--seconds', '1', '--memory', '64MiB', '--case', 'over 4 streams'],
  peers: ['bench/peers/main.js', '--quick', '--only', 'ringhold', '--scenario', '64 in flight', '--json', devNull],
  ring: ['bench/ring.js'],
  store: ['--expose-gc', 'bench/dist/store/main.js', '--quick', '--only=flood'],
}

for (const [name, words] of Object.entries(benchmarks)) {
  test(`npm run bench:${name} prints measurements`, { timeout }, async (t) => {
    const { stdout } = await run('env', [...plainNode, ...words], { cwd: root })
    t.match(stdout, /\d/)
  })
}
