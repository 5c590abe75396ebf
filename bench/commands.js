#!/usr/bin/env node
/**
 * `npm run bench -- commands` measures a node's CPU cost per command without socket I/O: the session, the executor and
 * the store, in batches of 100 commands with default V8 settings. The baseline is a plain Map behind a minimal frame
 * protocol (peers/bare-stream.js). The `cold CPU cache` rows flush the CPU caches before each batch, as happens when
 * other processes share the core.
 */
import { defaultLimits, FrameWriter, writeCommand, writeHello } from '@ringhold/sdk/protocol'
import { Ring, seedOfFleet } from '@ringhold/sdk/ring'
import { Accounts } from '#node/memory/accounts.js'
import { accountSizesFor } from '#node/memory/sizes.js'
import { LoopCounter } from '#node/net/time-slice.js'
import { operate } from '#node/operations/operate.js'
import { newCounters } from '#node/replication/commands/local-execution.js'
import { ReplicationEngine } from '#node/replication/engine.js'
import { Executor } from '#node/replication/executor.js'
import { Session } from '#node/session/session.js'
import { ByteStore } from '#node/store/byte-store.js'
import { HybridClock } from '#node/store/hybrid-clock.js'
import { BareAnswers, frames, writeHead } from './peers/bare-stream.js'

const memoryBytes = 64 * 2 ** 20
const keyCount = 2_000
const batchCommands = 100
const batchCount = 200
/** Yield to the event loop after this many batches, so that the session gets a new time slice. */
const batchesInTurn = 4
/** Maximum number of simulated ticks to wait for the node to take ownership of all ring tokens. */
const ticksMax = 1_000
const contentType = 'text/plain; charset=utf-8'
/** A buffer larger than the CPU's L2 cache. Writing to all of it flushes that cache. */
const evicting = new Uint8Array(8 * 2 ** 20)

const rows = []
for (const valueBytes of [100, 1_024]) {
  const keys = Array.from({ length: keyCount }, (_, index) => `${valueBytes}:${String(index).padStart(6, '0')}`)
  const sides = { node: nodeSide(valueBytes), bare: bareSide(valueBytes) }
  for (const side of Object.values(sides))
    for (let at = 0; at < keyCount; at += batchCommands)
      await side.run([side.batch('set', keys.slice(at, at + batchCommands))], 1)
  for (const type of ['get', 'set'])
    for (const isCold of [false, true]) {
      const ns = {}
      for (const [name, { batch, run }] of Object.entries(sides)) {
        const batches = Array.from({ length: batchCount }, () => batch(type, someOf(keys)))
        await run(batches, 4_000)
        ns[name] = await run(batches, isCold ? 1_000 : 4_000, isCold ? evict : undefined)
      }
      rows.push({
        command: `${type}, ${valueBytes} bytes${isCold ? ', cold CPU cache' : ''}`,
        'node ns': Math.round(ns.node),
        'bare ns': Math.round(ns.bare),
        ratio: Number((ns.node / ns.bare).toFixed(2)),
      })
    }
}
console.log(`Node ${process.version}; ${keyCount} keys of 10 to 11 bytes, ${batchCommands} commands in a batch`)
console.table(rows)

/** Sets up a single node with a replication factor of 1. */
function nodeSide(valueBytes) {
  const now = () => performance.now() + 1_000
  const store = new ByteStore({ bytesMax: memoryBytes, secret: [1, 2], now: 0 })
  const fleet = { seed: seedOfFleet('bench'), copies: 1 }
  const readiness = () => 'yes'
  const core = { self: 'a', fleet, store, limits: defaultLimits, random: Math.random, readiness }
  const copies = new ReplicationEngine({ ...core, operate, clock: new HybridClock('a'), counters: newCounters() })
  const urls = { client: 'http://a', peer: 'http://a' }
  const member = { name: 'a', urls, incarnation: 1, status: 'alive', zone: '', weight: 1, instance: 'a' }
  const ring = new Ring({ ...fleet, members: [member] })
  copies.viewChanged({ view: new Map([['a', member]]), ring, incarnation: 1 }, { now: 0, wallMs: 0 })
  for (let tick = 1; !holdsAll(copies); tick++) {
    if (tick > ticksMax) throw new Error('the node did not take over its tokens')
    copies.tick({ now: tick * 20, wallMs: tick * 20 })
  }
  const onEffects = () => copies.takeEffects()
  const executor = new Executor({ engine: copies, store, limits: defaultLimits, now, wallMs: Date.now, onEffects })
  const fail = (error) => {
    throw error
  }
  const handler = {
    self: 'a',
    limits: defaultLimits,
    accounts: new Accounts(accountSizesFor(memoryBytes)),
    execute: (command, origin, sink, heardAt) => executor.begin(command, origin, sink, heardAt),
    ahead: executor,
    ringChecksum: () => ring.checksum,
    onFault: fail,
  }
  const transport = {
    send: () => true,
    isFull: () => false,
    pause() {},
    resume() {},
    end: () => fail(new Error('ended')),
    destroy() {},
  }
  const session = new Session({ handler, transport, loop: new LoopCounter(), now })
  const writer = new FrameWriter()
  const value = new Uint8Array(valueBytes).fill(0x78)
  const written = () => {
    const bytes = new Uint8Array(writer.bytes)
    writer.clear()
    return Buffer.from(bytes.buffer)
  }
  writeHello(writer, { limits: defaultLimits, name: '', ring: '' })
  session.receive(written())
  return {
    run: (batches, count, before) => timed(batches, count, { take: (chunk) => session.receive(chunk), before }),
    batch: (type, keys) => {
      for (const [id, key] of keys.entries()) {
        const command = { type, cache: 'default', key, ...(type === 'set' && { value, contentType, ttlMs: undefined }) }
        writeCommand(writer, command, { id: id + 1, isDirect: true })
      }
      return written()
    },
  }
}

function holdsAll(copies) {
  return copies.status.tokens.claiming === 0 && copies.status.tokens.held > 0
}

function bareSide(valueBytes) {
  const answers = new BareAnswers(new Map())
  const value = 'x'.repeat(valueBytes)
  return {
    run: (batches, count, before) => timed(batches, count, { take: (chunk) => answers.take(chunk), before }),
    batch: (type, keys) => {
      const out = Buffer.allocUnsafe(2 ** 18)
      let length = 0
      for (const [id, key] of keys.entries()) {
        const body = type === 'set' ? key + value : key
        const head = { id, type: frames[type], keyBytes: key.length, valueBytes: body.length - key.length }
        length = writeHead(out, length, head)
        length += out.latin1Write(body, length)
      }
      return Buffer.from(out.subarray(0, length))
    },
  }
}

/** Runs `count` batches and returns the nanoseconds per command. */
async function timed(batches, count, { take, before }) {
  let tookMs = 0
  for (let index = 0; index < count; index++) {
    before?.()
    const begunMs = performance.now()
    take(batches[index % batches.length])
    tookMs += performance.now() - begunMs
    if (index % batchesInTurn === 0) await new Promise((resolve) => setImmediate(resolve))
  }
  return (tookMs * 1e6) / count / batchCommands
}

function evict() {
  for (let at = 0; at < evicting.length; at += 64) evicting[at]++
}

function someOf(keys) {
  return Array.from({ length: batchCommands }, () => keys[Math.floor(Math.random() * keys.length)])
}
