/** One application process. It serves the requests that its parent sends, and replies with what they have cost. */
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises'
import { rowsOf } from '../peers/scenarios.js'
import { clients } from './clients.js'

const queryMs = 2
/** Real requests arrive through the event loop, so a run of local hits must not keep it from reading its sockets. */
const requestsPerIteration = 8

const { client, valueBytes, concurrency, ...target } = JSON.parse(process.argv[2])
const cache = await clients[client].connect(target)
const rows = rowsOf(valueBytes)

process.on('disconnect', () => process.exit())
process.on('message', async (/** @type {number[]} */ requests) => process.send(await serve(requests)))
process.send('ready')

/** @param {number[]} requests  the ID of each object to read, or -1 − ID to invalidate it */
async function serve(requests) {
  let next = 0
  let queries = 0
  const query = async (id) => {
    queries++
    await sleep(queryMs)
    return { id, rows }
  }
  const work = async () => {
    while (next < requests.length) {
      const id = requests[next++]
      if (next % requestsPerIteration === 0) await nextIteration()
      if (id < 0) await cache.invalidate(`object:${-1 - id}`)
      else if ((await cache.read(`object:${id}`, () => query(id))).id !== id)
        throw new Error(`${client} returned another object than ${id}`)
    }
  }
  const before = process.cpuUsage()
  await Promise.all(Array.from({ length: concurrency }, work))
  const { user, system } = process.cpuUsage(before)
  return { queries, cpuUs: user + system, rssBytes: process.memoryUsage.rss() }
}
