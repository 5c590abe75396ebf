import { once } from 'node:events'
import { Duplex } from 'node:stream'
import { defaultLimits, RingholdError } from '@ringhold/sdk/internal/protocol'
import { sliceMs } from '#node/net/time-slice.js'
import { Connection, unreadBytesMax } from '#node/peers/connection.js'
import { PeerReader } from '#node/replication/wire/peer-reader.js'
import { PeerWriter } from '#node/replication/wire/peer-writer.js'
import { encodeRecords } from '#node/replication/wire/records.js'
import { test } from '#tap'

const envelope = { from: 'node-2', incarnation: 1, clock: 1 }

/** Encodes `count` replies. The last one carries a value of `valueBytes` bytes. */
function messages(count: number, valueBytes = 0): Uint8Array {
  const writer = new PeerWriter()
  for (let id = 1; id < count; id++) writer.reply(id, { envelope, reply: { type: 'noted' } })
  const entry = { type: 'entry', value: new Uint8Array(valueBytes), contentType: 'x', ttlMs: undefined } as const
  const records = [{ ...entry, cache: 'default', key: Buffer.from('key'), version: 1 }]
  writer.reply(count, { envelope, reply: { type: 'records', records: encodeRecords(records), cursor: undefined } })
  return new Uint8Array(writer.bytes)
}

interface Reading {
  readonly connection: Connection
  readonly socket: Duplex
  readonly taken: number[]
  readonly errors: RingholdError[]
}

function read(take: () => void = () => {}, writer = new PeerWriter()): Reading {
  const socket = new Duplex({ read() {}, write() {} })
  socket.resume()
  const reader = new PeerReader({ limits: defaultLimits, fault: 'RINGHOLD_BAD_REPLY' })
  const [taken, errors]: [number[], RingholdError[]] = [[], []]
  const connection = new Connection({
    socket,
    reader,
    writer,
    pool: { give: () => {} },
    side: 'server',
    onMessage: () => {
      reader.reply()
      taken.push(reader.id)
      take()
    },
    failed: (error) => errors.push(error),
    closed: () => {},
  })
  return { connection, socket, taken, errors }
}

/** Burns half a time slice of CPU time. */
function work(): void {
  const begun = process.cpuUsage()
  while (process.cpuUsage(begun).user < (sliceMs / 2) * 1_000);
}

const turn = () => new Promise<void>((resolve) => setImmediate(resolve))
const all = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]

test('a read with a lot of work is handled over several event-loop iterations, while the socket is paused', async (t) => {
  const { connection, socket, taken } = read(work)
  connection.receive(messages(10))
  t.ok(taken.length > 0 && taken.length < 10, `${taken.length} in the first time slice`)
  t.ok(socket.isPaused())
  for (let turns = 0; turns < 10 && taken.length < 10; turns++) await turn()
  t.same(taken, all)
  await turn()
  t.notOk(socket.isPaused())
})

test('a held connection handles no messages, even when its next time slice is due', async (t) => {
  const { connection, socket, taken } = read(work)
  connection.receive(messages(10))
  connection.hold()
  const before = taken.length
  for (let turns = 0; turns < 3; turns++) await turn()
  t.equal(taken.length, before)
  t.ok(socket.isPaused())
  connection.release()
  for (let turns = 0; turns < 10 && taken.length < 10; turns++) await turn()
  await turn()
  t.same(taken, all)
  t.notOk(socket.isPaused())
})

test('buffered messages are handled immediately when the connection closes', async (t) => {
  const { connection, socket, taken } = read(work)
  connection.receive(messages(10))
  connection.hold()
  socket.destroy()
  await once(socket, 'close')
  t.same(taken, all)
  await turn()
  t.same(taken, all)
})

test('a read buffer is freed once all its messages are handled', async (t) => {
  const large = 40_000
  const records = messages(1, large)
  read().connection.receive(records)
  t.equal(records.buffer.byteLength, 0, 'the buffer is detached after its records were read')
})

test('unhandled bytes of a borrowed read buffer are copied', async (t) => {
  const { connection, taken, errors } = read(() => connection.hold())
  const bytes = messages(10)
  const lent = new Uint8Array(100)
  for (let at = 0; at < bytes.length; at += lent.length) {
    const part = bytes.subarray(at, at + lent.length)
    lent.set(part)
    connection.receiveBorrowed(lent.subarray(0, part.length))
    lent.fill(0)
  }
  t.same(taken, [1])
  for (let turns = 0; turns < 20; turns++) {
    connection.release()
    await turn()
  }
  t.same({ taken, errors }, { taken: all, errors: [] })
})

test('when a message spans several reads, every read buffer is freed', async (t) => {
  const { connection, taken } = read()
  const bytes = messages(1, 100_000)
  const reads = [bytes.slice(0, 50_000), bytes.slice(50_000)]
  for (const chunk of reads) connection.receive(chunk)
  t.same(taken, [1])
  t.same(
    reads.map(({ buffer }) => buffer.byteLength),
    [0, 0],
  )
})

test('malformed input fails the connection exactly once', async (t) => {
  const { connection, socket, taken, errors } = read()
  connection.receive(new Uint8Array(32))
  connection.receive(messages(2))
  socket.destroy()
  await once(socket, 'close')
  t.equal(errors.length, 1)
  t.ok(errors[0] instanceof RingholdError)
  t.same(taken, [])
})

test('large output goes to the socket at once, even while small output is held back', async (t) => {
  const writer = new PeerWriter()
  const { connection } = read(undefined, writer)
  const send = (bytes: number): void => {
    writer.reserve(bytes)
    writer.skip(bytes)
    connection.flushSoon()
  }
  send(2 * unreadBytesMax)
  t.equal(connection.unsentBytes, 2 * unreadBytesMax)
  send(100)
  await turn()
  t.equal(writer.length, 100)
  send(unreadBytesMax)
  t.equal(connection.unsentBytes, 3 * unreadBytesMax + 100)
})
