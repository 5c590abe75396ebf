#!/usr/bin/env node
/**
 * `npm run bench -- scripts` measures the Lua runtime without a node: the time of a typical script, and the time until
 * a limit stops each runaway script. The CPU time of a first run includes V8's compiler threads.
 */
import '../services/cache-node/dist/runtime/tuning/small-heap.js'
import { runScript } from '../services/cache-node/dist/operations/lua/runtime.js'
import { scriptOf } from '../services/cache-node/dist/operations/lua/script.js'
import { invocationOf } from '../test/node/operations/lua/run.ts'
import { runaways } from '../test/node/operations/lua/runaways.ts'

const limiter = scriptOf(
  Buffer.from(`local used = redis.call('INCR', KEYS[1])
    return {used <= tonumber(ARGV[1]), redis.call('PTTL', KEYS[1])}`),
)
const input = invocationOf({ keys: [Buffer.from('limit:user:1')], args: [Buffer.from('100')] })
const rssBefore = process.memoryUsage.rss()

console.log(`Node ${process.version}; first script: ${measure(() => limit(1)).cpuMs} ms of CPU; ${growth()}`)
console.log(`Rate limiter with two commands: ${fastestMs(50, () => limit(1000))} µs; ${growth()}`)

const rows = {}
for (const [name, source] of Object.values(runaways).flatMap(Object.entries)) {
  const script = scriptOf(Buffer.from(source))
  const { ms, cpuMs } = measure(() => stop(script))
  rows[name] = { 'first ms': ms, 'first CPU ms': cpuMs, 'later ms': fastestMs(3, () => stop(script)) }
}
console.table(rows)
console.log(growth())

function limit(calls) {
  for (let call = 0; call < calls; call++) runScript(limiter, { ...input, work: { used: 0 } })
}

function stop(script) {
  try {
    runScript(script, invocationOf())
  } catch (error) {
    if (!error.message.startsWith('ERR Script exceeded')) throw error
  }
}

function measure(task) {
  const cpuBefore = process.cpuUsage()
  const startedAt = performance.now()
  task()
  const { user, system } = process.cpuUsage(cpuBefore)
  return { ms: Number((performance.now() - startedAt).toFixed(1)), cpuMs: Math.round((user + system) / 1000) }
}

function fastestMs(runs, task) {
  return Math.min(...Array.from({ length: runs }, () => measure(task).ms))
}

function growth() {
  return `RSS +${Math.round((process.memoryUsage.rss() - rssBefore) / 2 ** 20)} MiB`
}
