/** An application's test, which uses the SDK and the testing kit. It prints what it reads after each fault. */
import { createTestFleet } from '#node/testing/test-fleet.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'

await using fleet = await createTestFleet({ nodes: 3 })
await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
await cache.set('system', process.platform)
await fleet.freeze('node-1')
fleet.thaw('node-1')
console.log(await cache.count())
await fleet.stop('node-1')
console.log(await cache.get('system'))
await fleet.kill('node-2')
console.log(await cache.get('system'))
