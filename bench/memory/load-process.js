/** The part that all load processes share: the messages to and from main.js, and the counting of results. */
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'

/** Matches the errors with which an overloaded fleet answers, or with which a client gives up on it. */
export const overloadError =
  /RINGHOLD_(OVERLOADED|(OWNER_|REQUEST_)?TIMEOUT|NO_NODES.*no response)|could not connect: no response/

export class Counts {
  operations = 0
  hits = 0
  wrong = 0
  failed = 0
  disconnects = 0
  /** The calls that have timed out or were shed, if `mayOverload` is set. Otherwise they count as failed. */
  timedOut = 0
  mayOverload = false
  /** The first problem of each kind. */
  examples = {}

  /** @param {'wrong' | 'failed' | 'disconnects'} kind */
  problem(kind, text) {
    if (kind === 'failed' && this.mayOverload && overloadError.test(`${text.code} ${text}`)) return void this.timedOut++
    this[kind]++
    this.examples[kind] ??= String(text).slice(0, 300)
  }
}

/**
 * Runs a load. `prepare` gets the load's settings, connects, and resolves with one function per worker. Once all loads
 * are prepared, each function is called again and again until the time is up. A call that has not ended
 * `drainSeconds` later counts as failed.
 */
export async function runLoad(prepare) {
  process.on('disconnect', () => process.exit())
  const counts = new Counts()
  const [settings] = await once(process, 'message')
  const workers = await prepare(settings, counts)
  counts.mayOverload = settings.mayOverload
  process.send('prepared')
  const [{ seconds, drainSeconds }] = await once(process, 'message')
  const endMs = performance.now() + seconds * 1_000
  let running = workers.length
  const repeat = async (work) => {
    for (let round = 0; performance.now() < endMs; round++) await work(round)
    running--
  }
  await Promise.race([Promise.all(workers.map(repeat)), setTimeout((seconds + drainSeconds) * 1_000)])
  for (; running > 0; running--) counts.problem('failed', `${running} clients still wait for a reply`)
  process.send({ ...counts, lateMs: performance.now() - endMs })
}
