/**
 * Counts a node's work from inside its process, without depending on the node's code. Each message from the parent is
 * answered with the running totals.
 */
import { readFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { GCProfiler, getHeapStatistics } from 'node:v8'

let messages = 0
for (const name of ['_write', '_writev']) {
  const write = Socket.prototype[name]
  Socket.prototype[name] = function (first, second, third) {
    messages++
    write.call(this, first, second, third)
  }
}

let collectedBytes = 0
const collections = new GCProfiler()
collections.start()

process.on('message', () => {
  const usedBytes = getHeapStatistics().used_heap_size
  for (const { beforeGC, afterGC } of collections.stop().statistics)
    collectedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
  const heapBytes = collectedBytes + usedBytes
  // Reading the profile allocates memory too, which must not count.
  collectedBytes -= getHeapStatistics().used_heap_size - usedBytes
  collections.start()
  const [, reads, writes] = /syscr: (\d+)\nsyscw: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))
  const polls = performance.nodeTiming.uvMetricsInfo.loopCount
  process.send({ messages, readsAndWrites: Number(reads) + Number(writes), polls, heapBytes })
})
