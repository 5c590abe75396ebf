/**
 * Preloaded into each node of the soak test. It records the exact peaks of the memory accounts and of the client
 * connections, which polling would miss, and collects garbage when it gets `collectSignal`. It writes a report to
 * stderr within a second of each change, so that a killed node has reported too.
 */
import { subscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { runInNewContext } from 'node:vm'
import type { AccountName } from './memory.ts'
import { collectSignal, type ProbeReport, reportSuffix } from './probe-reports.ts'

const reportEveryMs = 1_000

const report: ProbeReport = {
  peakBytes: { input: 0, output: 0, replication: 0, retained: 0 },
  peakConnections: 0,
  collections: 0,
}
let connections = 0
let lastWritten = ''
let gc: (() => void) | undefined

subscribe('net.server.socket', (message) => {
  const { socket } = message as { socket: Socket }
  if (socket.localPort === Number(process.env.RINGHOLD_PEER_PORT)) return
  socket.once('close', () => connections--)
  report.peakConnections = Math.max(report.peakConnections, ++connections)
})

process.on(collectSignal, () => {
  // The node has exposed this function to new contexts (small-heap.ts).
  gc ??= runInNewContext('gc') as () => void
  gc()
  const { rss, heapUsed, external } = process.memoryUsage()
  report.collected = { rssBytes: rss, liveBytes: heapUsed + external }
  report.collections++
  writeReport()
})

setInterval(writeReport, reportEveryMs).unref()
process.on('exit', writeReport)

// This import is the program that the process runs anyway. It resolves when the node has joined.
void import('@ringhold/cache-node/main').then(({ node }) => {
  if (node === undefined) return
  for (const name of ['input', 'output'] as const) {
    let { bytes } = node.accounts[name]
    Object.defineProperty(node.accounts[name], 'bytes', {
      get: () => bytes,
      set: (value: number) => {
        bytes = value
        record(name, value)
      },
    })
  }
  // The node calls this method after every step of the replication engine, which also owns the retained account.
  const { replication } = node.accounts
  const setAwaitedBytes = replication.setAwaitedBytes.bind(replication)
  replication.setAwaitedBytes = (bytes) => {
    record('replication', bytes)
    record('retained', node.engine.retainedBytes)
    setAwaitedBytes(bytes)
  }
})

function record(name: AccountName, bytes: number): void {
  if (bytes > report.peakBytes[name]) report.peakBytes[name] = bytes
}

function writeReport(): void {
  const text = JSON.stringify(report)
  if (text !== lastWritten) process.stderr.write(`${text}${reportSuffix}\n`)
  lastWritten = text
}
