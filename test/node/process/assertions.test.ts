/** Tests what a failed assertion does to a real node, which runs unbundled so that a preloaded module can plant one. */
import { fileURLToPath } from 'node:url'
import { startProcess } from '#support/node-process.ts'
import { brokenInvariantsOf, withoutPoison } from '#support/self-checks.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'

const plant = `
  import { assert } from '${import.meta.resolve('@ringhold/sdk/internal/protocol')}'
  import { ReplicationEngine } from '${import.meta.resolve('#node/replication/engine.js')}'
  const { execute } = ReplicationEngine.prototype
  ReplicationEngine.prototype.execute = function (command, ...rest) {
    assert(command.cache !== 'now', 'the planted invariant holds')
    if (command.cache === 'later') setImmediate(() => assert(false, 'the timer is right'))
    if (command.cache === 'rejected') void Promise.resolve().then(() => assert(false, 'the promise is right'))
    if (command.cache === 'crash') setImmediate(() => { throw new Error('an ordinary bug') })
    return execute.call(this, command, ...rest)
  }`

async function start(t: Test) {
  withoutPoison(t)
  const program = fileURLToPath(import.meta.resolve('#node/program.js'))
  const node = startProcess(t, { program, preload: [`data:text/javascript,${encodeURIComponent(plant)}`] })
  const { client: url } = await node.ready()
  const put = (cache: string) => fetch(`${url}/v1/caches/${cache}/keys/k`, { method: 'PUT', body: 'v' })
  return { node, url, put }
}

test('a failed assertion fails its request, is logged once and counted, and leaves the node running', async (t) => {
  const { node, url, put } = await start(t)
  await brokenInvariantsOf(async () => {
    for (let count = 0; count < 2; count++)
      t.match(await (await put('now')).json(), { status: 500, code: 'RINGHOLD_INTERNAL', executed: 'unknown' })
    for (const cache of ['later', 'rejected']) await put(cache)
    const metrics = async () => (await fetch(`${url}/metrics`)).text()
    await until(async () => /^ringhold_failed_assertions_total 4$/m.test(await metrics()), 'all four are counted')
    t.equal((await put('default')).status, 201)
    t.equal(await node.end('SIGTERM'), 0)
  })
  t.equal(node.stdout.match(/"msg":"an assertion failed/g)?.length, 3)
})

test('any other uncaught error stops the node gracefully, with exit code 1', async (t) => {
  const { node, put } = await start(t)
  await put('crash')
  t.equal(await node.ended, 1)
  t.match(node.stderr, /^ringhold: RINGHOLD_INTERNAL: Error: an ordinary bug/)
  t.match(node.stdout, '"msg":"stopped"')
})
