#!/usr/bin/env node
/**
 * Opens many concurrent connections to one node and uses each of them repeatedly. The connections are spread over
 * several processes to stay below the open-file limit. Node.js raises that limit to the system's hard one.
 *
 *       npm run bench -- connections [--connections <number>] [--rounds <number>]
 *
 * Prints the reason and exits with code 1 if a connection is refused or lost, a reply is wrong or missing, memory keeps
 * growing, or the node does not release closed connections.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { optionsOf } from '../../chaos/options.ts'
import { until } from '../../test/support/until.ts'
import { getJson, startNodes } from '../nodes.js'
import { killOnExit } from '../peers/processes.js'

const values = optionsOf('npm run bench -- connections [--connections <number>] [--rounds <number>]', {
  connections: { type: 'string', default: '10000' },
  rounds: { type: 'string', default: '200' },
})
const connections = Number(values.connections)
const rounds = Number(values.rounds)
const perProcess = 2_500
/** Maximum node memory per connection, including V8's buffers. */
const bytesPerConnectionMax = 65_536
/** Minimum number of connections for that check. With fewer, the code that V8 compiles meanwhile outweighs them. */
const connectionsToJudge = 3_000
/**
 * Minimum number of rounds for the memory growth check. Garbage collection makes memory rise and fall every 50 rounds
 * or so.
 */
const roundsToJudge = 200
const growthBytesMax = 33_554_432

const nodes = await startNodes(1)
const [port] = nodes.ports
const children = []
const stats = () => getJson(port, '/v1/stats')
const wrong = []
const expect = (isSo, what) => isSo || wrong.push(what)

const before = nodes.rssBytes()
const begunMs = performance.now()
for (let first = 0; first < connections; first += perProcess) {
  const share = Math.min(perProcess, connections - first)
  children.push(killOnExit(fork(new URL('./client.js', import.meta.url), [port, share, first].map(String))))
}
const opened = sum(await Promise.all(children.map(heard)))
const openedMs = performance.now() - begunMs
expect(opened === connections, `${connections - opened} connections were refused`)
const memory = []
let slowestMs = 0
for (let round = 0; round < rounds; round++) {
  const answers = await Promise.all(
    children.map((child) => {
      child.send('ask')
      return heard(child)
    }),
  )
  const right = sum(answers)
  expect(right === connections, `round ${round + 1}: ${connections - right} replies were wrong or missing`)
  slowestMs = Math.max(slowestMs, ...answers.map(({ tookMs }) => tookMs))
  memory.push(nodes.rssBytes())
}
const { streams } = await stats()
expect(streams === connections, `the node counts ${streams} streams`)
const each = (Math.max(...memory) - before) / connections
if (connections >= connectionsToJudge)
  expect(each < bytesPerConnectionMax, `the node used ${Math.round(each)} bytes per connection`)
const quarter = rounds >> 2
const growth = Math.min(...memory.slice(-quarter)) - Math.min(...memory.slice(-2 * quarter, -quarter))
if (rounds >= roundsToJudge) expect(growth < growthBytesMax, `the node grew by ${growth} bytes`)
for (const child of children) child.send('close')
await until(async () => (await stats()).streams === 0, 'the node has released all connections').catch((error) =>
  wrong.push(error.message),
)
await Promise.all(children.map((child) => child.exitCode ?? once(child, 'exit')))

console.log(
  [
    `${opened} connections opened in ${Math.round(openedMs)} ms; ${rounds} rounds of a write and a read on each, all at once:`,
    `the slowest round took ${Math.round(slowestMs)} ms; the node used ${Math.round(each)} bytes per connection`,
    ...(connections < connectionsToJudge ? [`memory is checked only from ${connectionsToJudge} connections`] : []),
    ...wrong.map((what) => `WRONG: ${what}`),
  ].join('\n'),
)
process.exit(wrong.length > 0 ? 1 : 0)

function sum(answers) {
  return answers.reduce((total, { right }) => total + right, 0)
}

function heard(child) {
  return new Promise((resolve, reject) => {
    const onExit = (code) => reject(new Error(`a client process exited with code ${code}`))
    child.once('exit', onExit)
    child.once('message', (message) => {
      child.off('exit', onExit)
      resolve(message)
    })
  })
}
