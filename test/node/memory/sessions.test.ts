/**
 * Tests sessions that share a node's memory accounts. Large commands and values wait for buffers, and small ones never do.
 */
import * as fc from 'fast-check'
import { overdraftsMax, stalledMs } from '#node/memory/account.js'
import type { Accounts } from '#node/memory/accounts.js'
import { LoopCounter } from '#node/net/time-slice.js'
import type { CommandResult } from '#node/replication/executor.js'
import type { HitSink } from '#node/replication/hit-sink.js'
import type { SessionHandler } from '#node/session/handler.js'
import { Session } from '#node/session/session.js'
import { defaultLimits, FrameReader, frameTypes } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { bytesOf, commands, FrameRecorder, helloBytes } from '../session/frames.ts'
import { handlerDefaults } from '../session/handler-defaults.ts'
import { areUnused, fill, smallAccounts, tick } from './small-accounts.ts'

const large = 1_000_000
const miss: CommandResult = { outcome: { type: 'miss' }, by: 'n1' }
const created: CommandResult = { outcome: { type: 'created', version: 1, copies: 1 }, by: 'n1' }
const nextIteration = () => new Promise<void>((resolve) => setImmediate(resolve))

/**
 * Returns a fake session handler. Every get is a hit, and the key gives the value's length in bytes. Every set records
 * the sum of the value's bytes.
 */
function fakeHandler(accounts: Accounts) {
  const sums = new Map<string, number>()
  const hit = (key: string, sink: HitSink) => {
    Object.assign(sink, { length: Number(key), contentType: 'text/plain', version: 1, expiresAt: undefined })
    sink.onFound()
    if (sink.at + sink.length <= sink.target.length) sink.target.fill(0x61, sink.at, sink.at + sink.length)
  }
  const handler: SessionHandler = {
    self: 'n1',
    limits: defaultLimits,
    accounts,
    execute: (command, _origin, sink) => {
      const key = Buffer.from(command.key).toString()
      if (command.type === 'set') sums.set(key, sumOf(command.value))
      if (command.type === 'set') return created
      if (command.type !== 'get') return miss
      hit(key, sink)
      return undefined
    },
    ringChecksum: () => 'r1',
    ...handlerDefaults,
    onFault: (error) => {
      throw error
    },
  }
  return { handler, sums }
}

/** A session with a fake client, whose output stays unsent while `isReading` is false. */
class FakeClient {
  readonly listener = new FrameRecorder()
  readonly session: Session
  isReading = true
  isPaused = false
  isDestroyed = false
  #unsent: { readonly bytes: Uint8Array; readonly done: (() => void) | undefined }[] = []

  constructor(handler: SessionHandler) {
    this.session = new Session({ handler, transport: this, loop: new LoopCounter(), now: () => 0 })
    this.session.sendHello()
    this.session.receive(helloBytes())
  }

  get unsentBytes(): number {
    return this.#unsent.reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  send(bytes: Uint8Array, done?: () => void): boolean {
    if (this.isReading) this.listener.receive(bytes.slice())
    else this.#unsent.push({ bytes, done })
    return this.isReading
  }

  read(): void {
    this.isReading = true
    for (const { bytes, done } of this.#unsent.splice(0)) {
      this.listener.receive(bytes.slice())
      done?.()
    }
    this.session.drained()
  }

  sendProgress(): number | undefined {
    return this.#unsent.length === 0 ? undefined : this.listener.answers.length
  }

  isFull(bytes: number): boolean {
    return this.unsentBytes > bytes
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
  }

  end(): void {}

  destroy(): void {
    this.isDestroyed = true
    for (const { done } of this.#unsent.splice(0)) done?.()
    this.session.disconnected()
  }
}

test('while replication is behind, large commands are admitted in order at half of its pace', async (t) => {
  const accounts = smallAccounts({ replicationBytes: 32 * 2 ** 20 })
  const { handler, sums } = fakeHandler(accounts)
  const send = (key: string, bytes: number) => {
    const { session } = new FakeClient(handler)
    const frame = bytesOf([commands.set(key, Buffer.alloc(bytes))])
    for (let at = 0; at < frame.length; at += 65_536) session.receive(frame.slice(at, at + 65_536))
  }
  const executedAt = async (bytes: number) => {
    accounts.replication.setAwaitedBytes(bytes)
    for (let ticks = 0; ticks < 20; ticks++) accounts.tick()
    await nextIteration()
    return [...sums.keys()]
  }
  const slow = new FakeClient(handler)
  slow.session.receive(bytesOf([commands.set('slow', Buffer.alloc(large))]).slice(0, 500_000))
  const limit = 32 * 2 ** 20
  accounts.replication.setAwaitedBytes(limit + 24 * large)
  for (const key of ['a', 'b', 'c']) send(key, large)
  send('small', 1)
  t.strictSame(await executedAt(limit + 25 * large), ['small'])
  t.strictSame(await executedAt(limit + 23 * large), ['small', 'a'])
  t.strictSame(await executedAt(limit), ['small', 'a', 'b', 'c'])
  accounts.replication.setAwaitedBytes(limit + large)
  send('d', large)
  t.notOk(sums.has('d'))
  t.equal((await executedAt(limit + large)).at(-1), 'd', 'some more are admitted when replication has stalled')
  t.notOk(slow.isDestroyed, 'a slow upload is not blamed for the wait')
})

test('a large command waits for a buffer that others hold, and small commands do not', async (t) => {
  const accounts = smallAccounts()
  const { handler, sums } = fakeHandler(accounts)
  const [first, second, third] = [new FakeClient(handler), new FakeClient(handler), new FakeClient(handler)]
  const release = fill(accounts.input, { freeOverdrafts: 1 })
  const value = Buffer.alloc(large, 7)
  const [a, b] = [bytesOf([commands.set('a', value)]), bytesOf([commands.set('b', value)])]
  first.session.receive(a.slice(0, 500_000))
  second.session.receive(b.slice(0, 500_000))
  t.ok(second.isPaused, 'the waiting session is paused')
  t.notOk(first.isPaused)
  third.session.receive(bytesOf([commands.set('c', 'small'), commands.get('5')]))
  t.equal(third.listener.answers.length, 2)
  first.session.receive(a.slice(500_000))
  t.equal(first.listener.answers.length, 1)
  await nextIteration()
  t.notOk(second.isPaused)
  second.session.receive(b.slice(500_000))
  t.equal(second.listener.answers.length, 1)
  t.strictSame([sums.get('a'), sums.get('b')], [7 * large, 7 * large])
  release()
  t.ok(areUnused(accounts))
})

test('a client that stalls within a large command is disconnected when others wait, and they proceed', async (t) => {
  const accounts = smallAccounts()
  const { handler } = fakeHandler(accounts)
  const [slow, other] = [new FakeClient(handler), new FakeClient(handler)]
  const release = fill(accounts.input, { freeOverdrafts: 1 })
  const bytes = bytesOf([commands.set('a', new Uint8Array(large))])
  slow.session.receive(bytes.slice(0, 10_000))
  tick(accounts, 10 * stalledMs)
  t.notOk(slow.isDestroyed, 'it may stall while no other session waits')
  slow.session.receive(bytes.slice(10_000, 10_001))
  for (const part of [bytes.slice(0, 10_000), bytes.slice(10_000)]) other.session.receive(part)
  tick(accounts, 200)
  t.notOk(slow.isDestroyed)
  tick(accounts, 800)
  t.ok(slow.isDestroyed)
  await nextIteration()
  t.equal(other.listener.answers.length, 1)
  release()
  t.ok(areUnused(accounts))
})

test('a frame that only announces a large length borrows no buffer', async (t) => {
  const accounts = smallAccounts()
  const { session } = new FakeClient(fakeHandler(accounts).handler)
  session.receive(bytesOf([commands.set('a', new Uint8Array(large))]).slice(0, 4_096))
  t.ok(areUnused(accounts))
})

test('a large reply waits for a buffer that a slow client holds, small replies do not, and order is kept', async (t) => {
  const accounts = smallAccounts()
  const { handler } = fakeHandler(accounts)
  const [slow, other, third] = [new FakeClient(handler), new FakeClient(handler), new FakeClient(handler)]
  const release = fill(accounts.output, { freeOverdrafts: 1 })
  slow.isReading = false
  slow.session.receive(bytesOf([commands.get(String(large))]))
  t.ok(accounts.pool.borrowedBytes >= large)
  other.session.receive(bytesOf([commands.get('1'), commands.get(String(large)), commands.get('2')]))
  t.strictSame(said(other), ['hit 1'])
  t.ok(other.isPaused)
  third.session.receive(bytesOf(Array.from({ length: 100 }, () => commands.get('1000'))))
  t.equal(third.listener.answers.length, 100, 'even many small replies do not wait')
  slow.read()
  await nextIteration()
  t.strictSame(said(other), ['hit 1', `hit ${large}`, 'hit 2'])
  t.notOk(other.isPaused)
  release()
  t.ok(areUnused(accounts))
})

test('a client that does not read is disconnected when others wait for its buffer', async (t) => {
  const accounts = smallAccounts()
  const { handler } = fakeHandler(accounts)
  const [slow, other] = [new FakeClient(handler), new FakeClient(handler)]
  fill(accounts.output, { freeOverdrafts: 1 })
  slow.isReading = false
  slow.session.receive(bytesOf([commands.get(String(large))]))
  other.session.receive(bytesOf([commands.get(String(large))]))
  tick(accounts, 1_000)
  t.ok(slow.isDestroyed)
  await nextIteration()
  t.strictSame(said(other), [`hit ${large}`])
})

test('a closed session leaves the wait queue and returns its buffer', async (t) => {
  const accounts = smallAccounts()
  const { handler } = fakeHandler(accounts)
  const [holder, waiting, last] = [new FakeClient(handler), new FakeClient(handler), new FakeClient(handler)]
  const release = fill(accounts.input, { freeOverdrafts: 1 })
  const bytes = bytesOf([commands.set('a', new Uint8Array(large))])
  holder.session.receive(bytes.slice(0, 10_000))
  waiting.session.receive(bytes.slice(0, 10_000))
  for (const part of [bytes.slice(0, 10_000), bytes.slice(10_000)]) last.session.receive(part)
  t.equal(accounts.input.waiting.size, 2)
  waiting.destroy()
  t.equal(accounts.input.waiting.size, 1)
  holder.destroy()
  await nextIteration()
  t.equal(last.listener.answers.length, 1)
  release()
  t.ok(areUnused(accounts))
})

test('the total unsent output stays bounded however many clients do not read', async (t) => {
  const accounts = smallAccounts()
  const { handler } = fakeHandler(accounts)
  const clients = Array.from({ length: 200 }, () => new FakeClient(handler))
  for (const talk of clients) {
    talk.isReading = false
    const gets = Array.from({ length: 400 }, () => commands.get('1000'))
    for (let at = 0; at < 20; at++) talk.session.receive(bytesOf(gets.slice(at * 20, at * 20 + 20)))
  }
  const bytes = clients.reduce((sum, { unsentBytes }) => sum + unsentBytes, 0)
  // At the normal high-water mark of 262 kB per session, the total would be 52 MB.
  t.ok(bytes <= 200 * 90_000, `${bytes} bytes`)
  for (let rounds = 0; rounds < 20; rounds++) {
    for (const talk of clients) talk.read()
    await nextIteration()
  }
  t.ok(clients.every(({ listener }) => listener.answers.length === 400))
  t.ok(areUnused(accounts))
})

test('with any chunking and read pattern, all commands are answered within the memory limits', async (t) => {
  const size = fc.oneof(fc.nat(300), fc.nat(60_000), fc.nat(1_048_576))
  const command = fc.record({ isSet: fc.boolean(), size })
  const script = fc.record({
    lists: fc.array(fc.array(command, { minLength: 1, maxLength: 6 }), { minLength: 2, maxLength: 6 }),
    chunks: fc.array(fc.integer({ min: 1, max: 200_000 }), { minLength: 1, maxLength: 20 }),
    turns: fc.array(fc.record({ who: fc.nat(), isReading: fc.boolean() }), { maxLength: 60 }),
  })
  const property = fc.property(script, async ({ lists, chunks, turns }) => {
    const accounts = smallAccounts({ inputBytes: large, outputBytes: large })
    const { handler } = fakeHandler(accounts)
    const sides = lists.map((list, side) => ({
      talk: new FakeClient(handler),
      left: bytesOfList(list, side),
      count: list.length,
    }))
    let chunk = 0
    const say = ({ talk, left }: (typeof sides)[number]): Uint8Array => {
      if (talk.isPaused) return left
      const bytes = Math.max(chunks[chunk++ % chunks.length] as number, 4_000)
      talk.session.receive(left.slice(0, bytes))
      return left.subarray(bytes)
    }
    const areKept = () => accounts.pool.borrowedBytes <= 2 * (large + overdraftsMax * 1_400_000)
    for (const { who, isReading } of turns) {
      const side = sides[who % sides.length] as (typeof sides)[number]
      if (isReading) side.talk.read()
      else side.talk.isReading = false
      side.left = say(side)
      if (who % 3 === 0) await nextIteration()
      if (!areKept()) return false
    }
    const isDone = () => sides.every(({ talk, count }) => talk.listener.answers.length === count)
    for (let rounds = 0; rounds < 2_000 && !isDone(); rounds++) {
      for (const side of sides) {
        side.talk.read()
        if (side.left.length > 0) side.left = say(side)
      }
      await nextIteration()
      if (!areKept()) return false
    }
    return isDone() && areUnused(accounts)
  })
  await t.resolves(fc.assert(property, { numRuns: 60 }), '60 runs')
})

test('a frame reader borrows a buffer only for a large partial frame, and returns it', async (t) => {
  const lent: number[] = []
  const room = {
    isFull: true,
    take: (bytes: number) => {
      if (room.isFull) return undefined
      lent.push(bytes)
      return new Uint8Array(bytes)
    },
    give: (bytes: Uint8Array) => lent.push(-bytes.length),
  }
  const reader = new FrameReader({ frameBytesMax: 2_000_000, fault: 'RINGHOLD_BAD_REQUEST', room })
  const [small, large] = [bytesOf([commands.set('a', 'v')]), bytesOf([commands.set('a', new Uint8Array(50_000))])]
  reader.feed(small.slice(0, 9))
  t.notOk(reader.next())
  reader.feed(small.slice(9))
  t.ok(reader.next())
  t.equal(reader.type, frameTypes.set)
  t.strictSame(lent, [], 'small frames borrow nothing')
  t.notOk(reader.next())
  reader.feed(large.slice(0, 20_000))
  t.notOk(reader.next())
  t.ok(reader.isWaiting, 'the reader waits for a buffer')
  room.isFull = false
  t.notOk(reader.next())
  t.notOk(reader.isWaiting)
  t.strictSame(lent, [large.length])
  reader.feed(large.slice(20_000))
  t.ok(reader.next())
  reader.release()
  t.strictSame(lent, [large.length, -large.length])
})

function said({ listener }: FakeClient): string[] {
  return listener.answers.map(({ said, value }) => `${said} ${value?.length}`)
}

function sumOf(bytes: Uint8Array): number {
  return bytes.reduce((sum, byte) => sum + byte, 0)
}

function bytesOfList(list: readonly { readonly isSet: boolean; readonly size: number }[], side: number): Uint8Array {
  return bytesOf(
    list.map(({ isSet, size }, index) =>
      isSet ? commands.set(`${side}:${index}`, new Uint8Array(size)) : commands.get(String(size)),
    ),
  )
}
