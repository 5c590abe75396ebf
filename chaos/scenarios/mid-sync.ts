/** Interrupts rebalancing to a new node by killing the source or the target, near the start, the middle and the end. */
import type { NodeProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import type { Fleet, Report } from '../fleet.ts'
import type { Operation } from '../operation.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import { keysOf, sizeOf } from './steps.ts'

const valueChars = 1_000
const finishWithinMs = 60_000

export const killMidSync: Scenario = {
  name: 'kill-mid-sync',
  title: 'the source or the target of a sync is killed at 10, 50 and 90 %',
  async play(stage) {
    const shares = stage.isLong ? [0.1, 0.5, 0.9] : [0.5]
    const victims = stage.isLong ? (['target', 'source', 'second source'] as const) : (['target', 'source'] as const)
    const size = sizeOf(stage, 3)
    for (const share of shares) {
      const fleet = await stage.fleet({ size })
      const keys = keysOf(stage.isLong ? 60_000 : 10_000)
      const filler = await stage.client(fleet.urls)
      const filled = await stage.fill(filler, keys, 'x'.repeat(valueChars))
      for (const [at, victim] of victims.entries()) {
        const index = await killDuringSync(stage, { fleet, size, keys, filled, share, victim })
        if (at < victims.length - 1) await restore(fleet, size, index)
      }
      await fleet.end()
    }
  },
}

interface Kill {
  readonly fleet: Fleet
  /** Number of nodes in the fleet before the new node joins. */
  readonly size: number
  readonly keys: readonly string[]
  readonly filled: readonly Operation[]
  readonly share: number
  readonly victim: 'target' | 'source' | 'second source'
}

/** Adds a node, kills the victim during the sync and checks the result. Returns the index of the killed node. */
async function killDuringSync(stage: Stage, { fleet, size, keys, filled, share, victim }: Kill): Promise<number> {
  const target = fleet.spawn(size)
  const seen = await entriesAt(target, ((keys.length * fleet.copies) / (size + 1)) * share)
  const index = { target: size, source: 0, 'second source': size - 1 }[victim]
  await fleet.kill(index)
  const ms = Math.round(await fleet.settle(finishWithinMs))
  stage.record(`${victim} killed at ${share * 100}%`, { entriesThen: seen, settledMs: ms })
  await stage.checkFinalState(fleet, keys, filled)
  await stage.checkCopies(fleet, keys.length)
  return index
}

/** Restores the fleet's membership to what it was before the new node joined. */
async function restore(fleet: Fleet, size: number, killed: number): Promise<void> {
  if (killed === size) return
  await fleet.node(size).end('SIGTERM')
  fleet.spawn(killed)
  await fleet.settle(finishWithinMs)
}

/** Waits until the node holds at least the given number of entries, and returns the actual number. */
function entriesAt({ url }: NodeProcess, entries: number): Promise<number> {
  const count = async () => {
    const reply = await fetch(`${url}/v1/stats`, { signal: AbortSignal.timeout(1_000) })
    const { copies } = (await reply.json()) as Report
    const held = copies.entries.coordinated + copies.entries.replicas
    return held >= entries && held
  }
  return until(count, 'the new node has received enough entries', { everyMs: 2 }) as Promise<number>
}
