/** The worker thread of a test fleet node. It runs the production program, and imitates SIGSTOP and SIGTERM. */
import { parentPort } from 'node:worker_threads'

parentPort?.on('message', (latch: Int32Array | 'stop') => {
  if (latch === 'stop') return void process.emit('SIGTERM', 'SIGTERM')
  parentPort?.postMessage('frozen')
  Atomics.wait(latch, 0, 0)
})
// Import by URL, because main.js is bundled from this compiler output and does not exist at compile time.
await import(new URL('../main.js', import.meta.url).href)
