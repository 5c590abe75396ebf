/** Runs every package on real versions of Node.js that are too old. Each must work, or name the version that it needs. */
import { execFile } from 'node:child_process'
import { delimiter, dirname } from 'node:path'
import { startProcess } from '#support/node-process.ts'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { nodeOf } from '../../scripts/node-of.js'
import { root } from '../lockfiles/projects.ts'

const refusal = /needs Node\.js 26 or later/
const sdkUse = (url: string) => `
  class User { joined = new Date(0) }
  const client = await Ringhold.connect({ nodes: '${url}', timeoutMs: ${patienceMs}, connectTimeoutMs: ${patienceMs} })
  await client.set('user', new User())
  const loaded = await client.getOrSet(process.version, () => new Map([[1n, new Set([2])]]), { ttlMs: 60_000 })
  const [user] = await client.getMany(['user'])
  await client.withLock('lock', () => client.update('count', () => 1))
  console.log(user.joined instanceof Date, loaded.get(1n).has(2), await client.get('count'))
  await client.close()`

for (const version of ['20.20.2', '22.24.0', '24.24.1']) {
  test(`Node.js ${version}`, { timeout: 5 * patienceMs }, async (t) => {
    const major = Number.parseInt(version, 10)
    const env = { PATH: `${dirname(nodeOf(major, undefined, version))}${delimiter}${process.env.PATH}` }
    const run = (program: string, ...args: string[]) =>
      new Promise((resolve) =>
        execFile(program, args, { cwd: root, env, timeout: patienceMs }, (error, stdout, stderr) =>
          resolve({ hasFailed: error !== null, stdout, stderr }),
        ),
      )
    const evaluate = (script: string) => run('node', '--input-type=module', '--eval', script)
    const refused = { hasFailed: true, stderr: refusal }

    for (const script of ['prestart', 'pretest']) t.match(await run('npm', 'run', script), refused, script)
    const nodes = ['bin/ringhold-node.js', 'dist/main.js'].map((path) => `services/cache-node/${path}`)
    for (const path of ['cli/bin/ringhold.js', ...nodes]) t.match(await run('node', path, '--help'), refused, path)
    for (const call of [
      `(await import('@ringhold/cache-node')).startNode({ port: 0, peerPort: 0 })`,
      `(await import('@ringhold/cache-node/testing')).createTestFleet()`,
    ])
      t.match(await evaluate(`await ${call}`), refused, call)

    const { client } = await startProcess(t).ready()
    const expected = major === 20 ? refused : { hasFailed: false, stdout: /^true true 1\n$/ }
    for (const load of [`await import`, `(await import('node:module')).createRequire(process.cwd() + '/')`])
      t.match(await evaluate(`const { Ringhold } = ${load}('@ringhold/sdk')\n${sdkUse(client)}`), expected, load)
  })
}
