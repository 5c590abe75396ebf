/**
 * Implements `update`, an atomic read-modify-write built on compare-and-set.
 *
 *       read ─► compute ─► write if unchanged ─► done
 *        ▲                         │
 *        └─────── back off ◄───────┘ conflict: another client wrote to the key
 *
 * Within one client, updates of the same key run one at a time, so they never conflict with each other.
 */

import { Task } from './call/deadlocks.ts'
import { type CallSettings, callSettingsOf } from './call-options.ts'
import { type CacheContext, getCommand, getWithTagsCommand, type SetOptions, setCommand } from './commands.ts'
import { badOption } from './protocol/bad-option.ts'
import { collectionTypeOf, RingholdError, storedCollectionOf, withUnknownOutcome } from './protocol/index.ts'
import { setDecoder } from './results.ts'
import { withTimeout } from './time/aborts.ts'
import { now, setImmediate, setTimeout } from './time/timers.ts'

const reservedNames = ['ifAbsent', 'ifPresent', 'ifVersion', 'ack'] as const

/** The options of `update`. `timeoutMs` covers all attempts, including the time spent in `compute`. */
export interface UpdateOptions extends Omit<SetOptions, (typeof reservedNames)[number]> {
  /** The TTL in milliseconds. Default: the entry's remaining TTL, or `ttlMs` of the cache for a new entry. */
  readonly ttlMs?: number | undefined
  /** The tags of the new value. Default: the entry's current tags. */
  readonly tags?: readonly string[] | undefined
}

/**
 * The longest backoff after a write conflict, in milliseconds. The backoff starts at 1 ms and doubles, with full
 * jitter.
 */
const backoffMsMax = 100

/**
 * Atomically replaces a key's value with the result of `compute`, and returns that result. If it is undefined, nothing
 * is written.
 */
export async function update<T>(
  context: CacheContext,
  key: string,
  compute: (value: T | undefined) => T | undefined | Promise<T | undefined>,
  options: UpdateOptions,
): Promise<T | undefined> {
  if (typeof compute !== 'function')
    throw badOption('`update` requires a function that computes the new value from the current one')
  const { engine, settings, target } = context
  const call = callSettingsOf(options, settings)
  for (const name of reservedNames) {
    if ((options as SetOptions)[name] === undefined) continue
    throw badOption(`\`update\` does not accept \`${name}\`; it always uses compare-and-set and \`ack: 'all'\``)
  }
  const { cache, key: id } = getCommand(target, key)
  const round: Round<T> = {
    key,
    options,
    compute,
    task: engine.updateMutex.taskOf(`${cache}/${id}`),
    isComputing: false,
    isRefused: false,
    number: 0,
  }
  const timeoutDetail = () =>
    `the update timed out after ${call.timeoutMs} ms and ${round.number} conflicts with other writes to the key`
  const limit = { timeoutMs: call.timeoutMs, signal: call.signal, timeoutDetail, executed: 'unknown' } as const
  const work = (signal: AbortSignal) =>
    engine.updateMutex.take(`${cache}/${id}`, round.task, () =>
      repeat(context, round, { ...call, signal, failOpen: false }),
    )
  const startedMs = now()
  try {
    const result = withTimeout(engine, work, limit)
    if (Task.isAnyRunning) await checkForDeadlock(round, result)
    return await result
  } catch (error) {
    if (round.isComputing) throw error
    // If the update timed out without any write conflict, a rate limit may have used up its time. Report that instead
    // of the timeout.
    const isUnexplained = error instanceof RingholdError && error.code === 'RINGHOLD_TIMEOUT' && round.number === 0
    const rateLimit = isUnexplained ? engine.recovery.rateLimitSince(startedMs) : undefined
    engine.failOpen(rateLimit ? withUnknownOutcome(rateLimit) : error, undefined, {
      ack: 'all',
      failOpen: call.failOpen,
    })
    return compute(undefined)
  }
}

/** Throws RINGHOLD_DEADLOCK, and cancels the update, if an earlier update of the key is waiting for this one. */
async function checkForDeadlock<T>(round: Round<T>, result: Promise<unknown>): Promise<void> {
  result.catch(() => {})
  await new Promise((resolve) => setImmediate(resolve))
  try {
    Task.current()?.waitFor(round.task, result, round.key)
  } catch (error) {
    round.isRefused = true
    throw error
  }
}

interface Round<T> {
  readonly key: string
  readonly options: UpdateOptions
  readonly compute: (value: T | undefined) => T | undefined | Promise<T | undefined>
  /**
   * Whether `compute` has been called and has not returned. An error at that point comes from the application, so
   * `failOpen` must not suppress it.
   */
  isComputing: boolean
  /** Represents all queued updates of this key in the wait-for graph that detects deadlocks. */
  readonly task: Task
  /** Whether the call was rejected while the update was queued, so that it must not run. */
  isRefused: boolean
  number: number
}

async function repeat<T>(context: CacheContext, round: Round<T>, call: CallSettings): Promise<T | undefined> {
  if (round.isRefused) return undefined
  for (; ; round.number++) {
    const value = await tryOnce(context, round, call)
    if (value !== conflict) return value
    await sleep(Math.random() * Math.min(backoffMsMax, 2 ** round.number))
  }
}

const conflict = Symbol('write conflict')

async function tryOnce<T>(
  { engine, target, decoders }: CacheContext,
  round: Round<T>,
  call: CallSettings,
): Promise<T | undefined | typeof conflict> {
  call.signal?.throwIfAborted()
  const { key, compute, options } = round
  const { entry, version } = await engine.step(getWithTagsCommand(target, key), call, decoders.present)
  round.isComputing = true
  const value = await round.task.run(
    () => engine.wholeCalls.within(() => compute(entry?.value as T | undefined)),
    call.signal,
  )
  round.isComputing = false
  if (value === undefined) return undefined
  const ttlMs = options.ttlMs ?? (entry === undefined ? target.ttlMs : entry.ttlMs)
  const condition = version === undefined ? { ifAbsent: true } : { ifVersion: version }
  const { tags = entry?.tags } = options
  // A Redis hash, set or sorted set keeps its type, because Redis clients could not read its elements from JSON.
  const { contentType = collectionTypeOf(entry?.contentType)?.contentType } = options
  const collection = collectionTypeOf(contentType)
  const stored = collection === undefined ? value : storedCollectionOf(collection, value)
  const command = setCommand({ ...target, ttlMs }, key, stored, { ...options, tags, contentType, ...condition })
  engine.loads.supersede(command)
  return (await engine.step(command, call, setDecoder)).stored ? value : conflict
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
