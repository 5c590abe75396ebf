/**
 * Checks a fleet at its memory limit: anti-entropy repair must not keep restoring evicted entries, and hot keys must
 * survive a node crash.
 */
import { patienceMs } from '#support/until.ts'
import type { Fleet } from '../fleet.ts'
import type { Scenario } from '../scenario.ts'
import { keysOf, reportsOf, wait } from './steps.ts'

const valueChars = 1_000
const writesPerSecond = 2_000
const repairShareMax = 0.02
const survivalMin = 0.99

export const fullMemory: Scenario = {
  name: 'full-memory',
  title: 'a fleet at its memory limit takes writes, then one node is killed',
  async play(stage) {
    const fleet = await stage.fleet({ size: 5, memory: '16MiB' })
    // On a slow machine, the calls take longer, but none may fail.
    const client = await stage.client(fleet.urls, { timeoutMs: patienceMs })
    const value = 'v'.repeat(valueChars)
    // Write twice as much data as five 16 MiB nodes can hold with two copies.
    await stage.fill(client, keysOf(80_000, 'old'), value)
    const begunMs = performance.now()
    const before = await repairBytes(fleet)
    const hot = keysOf(2_000, 'hot')
    await stage.fill(client, hot, value)
    client.operations.length = 0
    const load = stage.load({
      clients: [client],
      keys: keysOf(80_000, 'new'),
      perSecond: writesPerSecond,
      reads: 0,
      writer: value,
    })
    const reading = stage.load({ clients: [client], keys: hot, perSecond: 400, reads: 1 })
    await wait(stage, 15, 600)
    const lately = performance.now() - 60_000
    await Promise.all([load.stop(), reading.stop()])
    const writes = client.operations.filter(({ kind, result }) => kind === 'set' && result === 'done')
    const written = writes.reduce((sum, write) => sum + (write.value?.length ?? 0), 0)
    const refused = client.operations.filter(({ kind }) => kind === 'set').length - writes.length
    stage.check('the full fleet accepts every write', writes.length > 0 && refused === 0, { refused })
    const repaired = (await repairBytes(fleet)) - before
    // The nodes compare digests at fixed intervals, so a machine that needs longer for the writes sends more of them.
    const due = Math.round(((performance.now() - begunMs) / 1_000) * writesPerSecond * valueChars)
    stage.check('repair traffic is at most 2% of the rate of writes', repaired <= due * repairShareMax, {
      ...{ repaired, written, due, share: Math.round((repaired / due) * 10_000) / 10_000 },
      evictions: (await reportsOf(fleet)).map(({ evictions }) => evictions),
    })
    const reads = client.operations.filter(
      ({ kind, value: found, endedMs }) => kind === 'get' && found && endedMs > lately,
    )
    const used = [...new Set(reads.map(({ key }) => key))]
    await fleet.kill(2)
    await fleet.agree()
    // Use a long timeout, so that a slow read on a busy machine is not mistaken for a lost key.
    const reader = await stage.client(fleet.urls, { timeoutMs: patienceMs })
    const read = await stage.readAll(reader, used)
    const found = read.filter(({ value }) => value !== undefined).length
    const failed = read.filter(({ result }) => result !== 'done').length
    const share = found / used.length
    stage.check('99% of the keys read in the last minute survive the crash', share >= survivalMin, {
      ...{ found, failed, of: used.length, share: Math.round(share * 10_000) / 10_000 },
    })
  },
}

async function repairBytes(fleet: Fleet): Promise<number> {
  return (await reportsOf(fleet)).reduce((sum, { copies }) => sum + copies.repairBytesSent, 0)
}
