import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { test } from '#tap'

const script = fileURLToPath(new URL('../../scripts/k6.js', import.meta.url))

const run = (args: string[], env: NodeJS.ProcessEnv = {}) =>
  spawnSync(process.execPath, [script, ...args], { encoding: 'utf8', env: { ...process.env, ...env } })

test('npm run k6 lists the scripts when no valid name is given', async (t) => {
  for (const args of [[], ['stady'], ['--vus', '3']]) {
    const { status, stderr } = run(args)
    t.equal(status, 2)
    t.match(stderr, /^k6: specify a script: npm run k6 -- smoke\|steady\|spike\|hot-key\|limiter\|failover\|soak/)
  }
})

test('npm run k6 prints installation advice and starts nothing when k6 is missing', async (t) => {
  const { status, stderr, stdout } = run(['smoke'], { PATH: '', K6: '' })
  t.equal(status, 2)
  t.match(stderr, /^k6: k6 was not found\. Install it/)
  t.equal(stdout, '')
})

test('npm run k6 reports a K6 path that does not exist', async (t) => {
  const { status, stderr } = run(['smoke'], { K6: '/nowhere/k6' })
  t.equal(status, 2)
  t.match(stderr, '/nowhere/k6, which does not exist')
})
