/**
 * The two load generators. Each resolves with the number of calls and a sample of their latencies in milliseconds.
 *
 * @typedef {{ calls: number, latenciesMs: Float64Array }} Load
 */
import { Worker } from 'node:worker_threads'

/** Size of the closed loop's ring buffer for latency samples. */
const samplesMax = 200_000
/** The open loop's limit on calls in flight. Further requests wait, and the wait counts as latency. */
const backlogMax = 4_096

/** @type {Worker | undefined} */
let pacer

/**
 * Keeps `inFlight` calls in flight for `runMs`. This finds the highest throughput, but its latencies understate stalls,
 * because no new calls start during a stall (coordinated omission).
 *
 * @param {() => Promise<unknown>} call
 * @param {{ inFlight?: number, runMs: number }} scenario
 * @returns {Promise<Load>}
 */
export async function closedLoop(call, { inFlight, runMs }) {
  const samples = new Float64Array(samplesMax)
  let calls = 0
  let sampled = 0
  // Time every call at concurrency 1, and every eighth call otherwise.
  const timed = inFlight === 1 ? 1 : 8
  const endMs = performance.now() + runMs
  const worker = async (number) => {
    for (let index = number; ; index++) {
      const isTimed = index % timed === 0
      const startMs = isTimed ? performance.now() : 0
      await call()
      calls++
      if (!isTimed) continue
      const nowMs = performance.now()
      samples[sampled++ % samplesMax] = nowMs - startMs
      if (nowMs >= endMs) return
    }
  }
  await Promise.all(Array.from({ length: inFlight }, (_, number) => worker(number)))
  return { calls, latenciesMs: samples.subarray(0, Math.min(sampled, samplesMax)) }
}

/**
 * Starts `rate` calls per second for `runMs`, whether or not earlier calls have finished. Each latency counts from the
 * time at which the call was due, so a stall of the servers or the client shows in every call that it delays.
 *
 * @param {() => Promise<unknown>} call
 * @param {{ rate?: number, runMs: number }} scenario
 * @returns {Promise<Load>}
 */
export async function openLoop(call, { rate, runMs }) {
  const calls = Math.max(1, Math.round((rate * runMs) / 1_000))
  const intervalMs = 1_000 / rate
  const latenciesMs = new Float64Array(calls)
  let started = 0
  let finished = 0
  pacer ??= new Worker(new URL('./pacer.js', import.meta.url))
  await new Promise((resolve, reject) => {
    let schedule
    const startDue = () => {
      const { firstMs, due } = schedule
      for (; started < due && started - finished < backlogMax; started++) {
        const index = started
        call().then(() => {
          latenciesMs[index] = clockMs() - (firstMs + index * intervalMs)
          if (++finished === calls) resolve(undefined)
          else startDue()
        }, reject)
      }
    }
    pacer.on('error', reject).on('message', (message) => {
      schedule = message
      startDue()
    })
    pacer.ref()
    pacer.postMessage({ calls, intervalMs })
  }).finally(() => pacer.removeAllListeners('message').removeAllListeners('error').unref())
  return { calls, latenciesMs }
}

/** Returns the time in milliseconds on a monotonic clock that all threads share. */
export function clockMs() {
  return Number(process.hrtime.bigint()) / 1e6
}
