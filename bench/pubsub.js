/**
 * `npm run bench -- pubsub` measures publish and subscribe.
 *
 * - `rate` alternates one publisher and ten subscribers between three nodes and a Valkey (or Redis) cluster of three.
 * - `fan-out` connects many subscribers to one node, of which 1 % never read, and checks deliveries and memory.
 */
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { Redis } from 'ioredis'
import { giveUp, optionsOf } from '../chaos/options.ts'
import { median } from '../chaos/soak/resources.ts'
import { containerBytesFor } from '../services/cache-node/dist/memory/sizes.js'
import { until } from '../test/support/until.ts'
import { startNodes, timeouts } from './nodes.js'
import { cpuMsOf, host } from './peers/processes.js'
import { redisVersion, startRedis } from './peers/redis-cluster.js'

const parts = { rate, 'fan-out': fanOut }
const usage = `npm run bench -- pubsub [OPTIONS]

  --parts=A,B          the parts to run (default: all): ${Object.keys(parts).join(', ')}
  --rounds=7           measured rounds of "rate", after up to three rounds of warm-up
  --seconds=1          the time for which a round loads each side
  --concurrency=64     the publishes in flight
  --subscribers=10000  the subscribers of "fan-out"`
const options = optionsOf(usage, {
  parts: { type: 'string', default: Object.keys(parts).join() },
  rounds: { type: 'string', default: '7' },
  seconds: { type: 'string', default: '1' },
  concurrency: { type: 'string', default: '64' },
  subscribers: { type: 'string', default: '10000' },
})
for (const name of ['rounds', 'seconds', 'concurrency', 'subscribers'])
  if (!(Number(options[name]) > 0)) giveUp(usage, `--${name} must be a positive number, not "${options[name]}"`)
const chosen = options.parts.split(',')
for (const name of chosen) if (!Object.hasOwn(parts, name)) giveUp(usage, `There is no part "${name}"`)

const subscriberCount = 10
const text = 'x'.repeat(100)
const mebibyte = 2 ** 20
const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
for (const name of chosen) await parts[name]()
process.exit()

async function rate() {
  const fleet = await startFleet(3)
  const cluster = await startRedis(3, { copies: 1, folder })
  const sides = [
    ...(cluster ? [await redisSide(`${redisVersion()}, ioredis`, cluster.ports, cluster.pids)] : []),
    await sdkSide(fleet),
    await redisSide('Ringhold, ioredis', fleet.redisPorts, fleet.pids),
  ]
  const rounds = Number(options.rounds)
  for (let round = -Math.min(rounds, 3); round < rounds; round++)
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) side.results[round] = await measure(side)
  console.log(
    `rate: messages of ${text.length} bytes at concurrency ${options.concurrency}, medians of ${rounds} rounds`,
  )
  for (const { name, results } of sides) {
    const ratios = results.map(({ perSecond }, round) => perSecond / sides[0].results[round].perSecond)
    const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((r) => r.toFixed(2))
    const perSecond = Math.round(median(results.map((result) => result.perSecond))).toLocaleString('en-US')
    const cpu = `${median(results.map(({ cpuUs }) => cpuUs)).toFixed(1)} µs of server CPU per message`
    console.log(`  ${name.padEnd(24)}${perSecond.padStart(10)} deliveries/s  × ${middle} (${least} to ${most})  ${cpu}`)
  }
  await Promise.all([...sides.map((side) => side.close()), cluster?.stop(), fleet.stop()])
}

/** Publishes for one round, and counts the time until every subscriber has every message. */
async function measure(side) {
  const cpuMs = () => side.pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0)
  const [startedAt, cpuMsBefore] = [performance.now(), cpuMs()]
  let published = 0
  side.delivered = 0
  const work = async () => {
    for (; performance.now() - startedAt < 1_000 * Number(options.seconds); published++) await side.publish()
  }
  await Promise.all(Array.from({ length: Number(options.concurrency) }, work))
  await until(() => side.delivered === published * subscriberCount, `${side.name} delivers all`, { everyMs: 1 })
  const perSecond = (1_000 * side.delivered) / (performance.now() - startedAt)
  return { perSecond, cpuUs: (1_000 * (cpuMs() - cpuMsBefore)) / published }
}

async function sdkSide({ urls, pids }) {
  const connectAll = Array.from({ length: subscriberCount + 1 }, () => Ringhold.connect({ nodes: urls, ...timeouts }))
  const [publisher, ...subscribers] = await Promise.all(connectAll)
  const side = { name: 'Ringhold, SDK', pids, delivered: 0, results: [], publish: () => publisher.publish('sdk', text) }
  for (const subscriber of subscribers) await subscriber.subscribe('sdk', () => side.delivered++)
  return Object.assign(side, { close: () => Promise.all([publisher, ...subscribers].map((client) => client.close())) })
}

async function redisSide(name, ports, pids) {
  const clientAt = (at) => new Redis({ host, port: ports[at % ports.length], enableAutoPipelining: at === 0 })
  const [publisher, ...subscribers] = Array.from({ length: subscriberCount + 1 }, (_, at) => clientAt(at))
  const side = { name, pids, delivered: 0, results: [], publish: () => publisher.publish('redis', text) }
  for (const subscriber of subscribers) await subscriber.on('message', () => side.delivered++).subscribe('redis')
  return Object.assign(side, { close: () => [publisher, ...subscribers].map((client) => client.disconnect()) })
}

/**
 * All subscribers get 200 messages on one channel. Those that never read are also subscribed to a busy channel, with
 * ten that do read. It carries enough to fill the kernel's buffers and the node's limit several times.
 */
async function fanOut() {
  const [count, memoryBytes] = [Number(options.subscribers), 64 * mebibyte]
  const fleet = await startFleet(1, '64MiB')
  const [port] = fleet.redisPorts
  const stalledCount = Math.ceil(count / 100)
  const subscribers = []
  for (let at = 0; at < count; at += 100) {
    const batch = Array.from({ length: Math.min(100, count - at) }, (_, index) => at + index)
    subscribers.push(...(await Promise.all(batch.map((index) => rawSubscriber(port, index < stalledCount + 10)))))
  }
  for (const { socket } of subscribers.slice(0, stalledCount)) socket.pause()
  const readers = subscribers.slice(stalledCount)
  const publisher = new Redis({ host, port })
  const sent = { all: 0, busy: 0 }
  const publish = (channel, message) => {
    sent[channel] +=
      `*3\r\n$7\r\nmessage\r\n$${channel.length}\r\n${channel}\r\n$${message.length}\r\n${message}\r\n`.length
    return publisher.publish(channel, message)
  }
  const isBehind = ({ bytes, isBusy }) => bytes !== sent.all + (isBusy ? sent.busy : 0)
  for (let round = 0; round < 20; round++) {
    await Promise.all(Array.from({ length: 10 }, () => publish('all', text)))
    for (let left = 32; left > 0; left--) await publish('busy', 'y'.repeat(65_536))
    await until(() => !readers.some(isBehind), 'every reader has every message')
  }
  const peakBytes = 1_024 * Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${fleet.pids[0]}/status`, 'utf8'))[1])
  const boundBytes = containerBytesFor(memoryBytes, count) - memoryBytes
  const open = Number((await publisher.pubsub('NUMSUB', 'all'))[1])
  console.log(
    `fan-out: ${readers.length} readers got every message, and ${count - open} of ${stalledCount} others were closed`,
  )
  const [peak, bound] = [peakBytes, boundBytes].map((bytes) => Math.round(bytes / mebibyte))
  console.log(`  The node peaked at ${peak} MiB. Without entries, the formula allows ${bound} MiB.`)
  if (peakBytes > boundBytes || open !== readers.length) process.exitCode = 1
  publisher.disconnect()
  for (const { socket } of subscribers) socket.destroy()
  await fleet.stop()
}

/** Subscribes over the Redis protocol, and then counts the bytes that arrive. */
async function rawSubscriber(port, isBusy) {
  const socket = connect(port, host).on('error', () => {})
  for (const channel of isBusy ? ['all', 'busy'] : ['all']) {
    socket.write(`SUBSCRIBE ${channel}\r\n`)
    await once(socket, 'data')
  }
  const subscriber = { socket, isBusy, bytes: 0 }
  socket.on('data', ({ length }) => {
    subscriber.bytes += length
  })
  return subscriber
}

function startFleet(size, memory) {
  return startNodes(size, { copies: 2, memory, hasSecret: true, hasRedisPort: true })
}
