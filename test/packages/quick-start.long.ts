import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { installerEnv } from '../lockfiles/install.ts'
import { root } from '../lockfiles/projects.ts'

test('the script with which the workflows follow the quick start passes', { timeout: 5 * patienceMs }, async (t) => {
  const [port] = await freePorts(16)
  const options = { cwd: root, env: installerEnv }
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['scripts/quick-start.js', `${port}`], options)
  t.match(stderr, 'All nodes stopped.')
  t.match(stdout, 'The quick start works.')
})
