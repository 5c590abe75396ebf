/** Tests the refusal of an old Node.js with a faked version. test/packages/old-node.long.ts runs the real ones. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from '#tap'

const root = new URL('../../../', import.meta.url)
const manifest = JSON.parse(readFileSync(new URL('package.json', root), 'utf8'))
const required = Number(manifest.engines.node.replace('>=', ''))
const old = `${required - 1}.9.0`
const refusal = new RegExp(`RINGHOLD_BAD_CONFIG.* needs Node.js ${required} or later, but .* is version ${old}`)

function runOn(version: string, ...args: string[]) {
  const fake = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '${version}' })`
  return spawnSync(process.execPath, ['--import', fake, ...args], { cwd: root, env: {}, encoding: 'utf8' })
}

test('the CLI and the node exit with one line that names the required version', async (t) => {
  const node = ['bin/ringhold-node.js', 'dist/main.js'].map((path) => `services/cache-node/${path}`)
  for (const program of ['cli/bin/ringhold.js', 'cli/dist/ringhold.js', ...node]) {
    const { status, stdout, stderr } = runOn(old, program, '--help')
    t.strictSame([status, stdout, stderr.split('\n').length], [2, '', 2], program)
    t.match(stderr, refusal, program)
  }
})

test('npm start and npm test check the version before they build, and later versions pass', async (t) => {
  const check = 'services/cache-node/bin/require-node.js'
  for (const name of ['prestart', 'pretest']) t.match(manifest.scripts[name], new RegExp(`node ${check} && npm run`))
  const statuses = [old, `${required}.0.0`, '100.0.0'].map((version) => runOn(version, check).status)
  t.strictSame(statuses, [2, 0, 0])
})

test('startNode and createTestFleet reject', async (t) => {
  const script = `
    import { startNode } from '@ringhold/cache-node'
    import { createTestFleet } from '@ringhold/cache-node/testing'
    for (const started of [() => startNode({ port: 0, peerPort: 0 }), createTestFleet])
      await started().catch((error) => console.log(error.code, error.message))
    process.exit()`
  t.match(runOn(old, '--input-type=module', '--eval', script).stdout.split('\n'), [refusal, refusal, /^$/])
})
