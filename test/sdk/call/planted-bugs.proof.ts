/** A mutation test for the order of a client's writes: key-order.test.ts must catch each planted bug. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { test } from 'tap'
import type { Plant } from '../../sim/replication/plant-hook.ts'

const bugs: Record<string, Plant> = {
  'a write does not wait for writes of another kind': {
    file: '/call/key-order.js',
    find: 'return earlier !== undefined && ',
    replace: 'return false && ',
  },
  'the queue sends all waiting writes together': {
    file: '/call/key-queue.js',
    find: 'call !== first && ',
    replace: 'false && ',
  },
  'an overwritten set is retried': {
    file: '/call/key-order.js',
    find: 'other.overwrittenBy = outcome;',
    replace: ';',
  },
}

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url))

for (const [name, plant] of Object.entries(bugs)) {
  test(`a bug is caught: ${name}`, async (t) => {
    const args = ['--import', pathOf('../../sim/replication/plant.js'), pathOf('key-order.test.js')]
    const child = spawn(process.execPath, args, {
      env: { PATH: process.env.PATH, SIM_PLANT: JSON.stringify(plant), TAP_BAIL: '1', TAP_TIMEOUT: '100' },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
    t.match({ code, output }, { code: 1, output: /Property failed after/ })
  })
}
