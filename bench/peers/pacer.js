/**
 * The worker thread that tells the open loop how many calls are due. Timers cannot do this, because their resolution of
 * one millisecond is coarser than the latencies being measured, and polling would occupy a CPU core.
 */
import { parentPort } from 'node:worker_threads'
import { clockMs } from './load.js'

const neverNotified = new Int32Array(new SharedArrayBuffer(4))

parentPort.on('message', ({ calls, intervalMs }) => {
  const firstMs = clockMs()
  for (let due = 0; due < calls;) {
    Atomics.wait(neverNotified, 0, 0, firstMs + due * intervalMs - clockMs())
    due = Math.min(calls, Math.floor((clockMs() - firstMs) / intervalMs) + 1)
    parentPort.postMessage({ firstMs, due })
  }
})
