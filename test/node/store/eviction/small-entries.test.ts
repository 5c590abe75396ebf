import { lockType } from '@ringhold/sdk/internal/protocol'
import { StoreEngine } from '#node/store/engine.js'
import { passedBytesMax, smallEntriesMax } from '#node/store/eviction/eviction.js'
import { candidateSettings, type EvictionSettings, passesMax } from '#node/store/eviction/settings.js'
import { SimulatedCache } from '#node/store/eviction/tuner.js'
import { probation } from '#node/store/memory/entry.js'
import { StoreReader } from '#node/store/reader.js'
import { rangeOf } from '#node/store/store.js'
import { StoreWriter } from '#node/store/writer.js'
import { test } from '#tap'

const MiB = 2 ** 20
const zeros = new Uint8Array(MiB)
/** Returns settings under which no new entry skips probation, so that only a promotion leads to the main queue. */
const withProbation = (share: number): EvictionSettings => ({ probation: share, maySkip: false })

/**
 * Returns a store that is full of unread pages, and whose eviction settings the test chooses. `most` has the largest
 * number of entries and of bytes that a single eviction has moved.
 */
function fullStore(bytesMax: number, pageBytes: number, settings: EvictionSettings) {
  const segments = bytesMax < 16 * MiB ? { segmentBytes: 16_384 } : {}
  const engine = new StoreEngine({ bytesMax, secret: [1, 2], now: 0, ...segments })
  const { entryTable, tuner } = engine
  const [reader, writer] = [new StoreReader(engine, undefined), new StoreWriter(engine)]
  const use = (value: EvictionSettings) => Object.defineProperty(tuner, 'settings', { value, configurable: true })

  const most = { entries: 0, bytes: 0 }
  let moved = { ...most }
  const [moveToLog, drop] = [entryTable.moveToLog.bind(entryTable), engine.drop.bind(engine)]
  entryTable.moveToLog = (address, log) => {
    most.entries = Math.max(most.entries, ++moved.entries)
    moved.bytes += entryTable.fields.size(address)
    most.bytes = Math.max(most.bytes, moved.bytes)
    moveToLog(address, log)
  }
  engine.drop = (address, reason) => {
    moved = { entries: 0, bytes: 0 }
    drop(address, reason)
  }

  let version = 0
  const at = (id: number) => ({ token: id % 16_384, cache: 'default', key: Buffer.from(`${id}`) })
  /** Writes new entries, and returns their ids. */
  const write = (count: number, bytes: number, contentType = 'a/b'): number[] =>
    Array.from({ length: count }, () => {
      const location = at(++version)
      const entry = { value: zeros.subarray(0, bytes), contentType, version, expiresAt: undefined }
      writer.writeIfNewer(location.token, rangeOf(location), entry, false)
      return version
    })
  /** Writes pages worth this fraction of the memory, and reads every second one if `areRead`. */
  const writePages = (share: number, areRead = false): void => {
    for (let bytes = 0; bytes < share * bytesMax; bytes += pageBytes + 50) {
      write(1, pageBytes)
      if (areRead && version % 2 === 0) reader.read(at(version))
    }
  }
  use(settings)
  writePages(1.5)
  return {
    use,
    write,
    writePages,
    most,
    read: (id: number) => reader.read(at(id)),
    noteMarker: (id: number) => {
      writer.noteMarker(at(id))
      return id
    },
    left: (ids: readonly number[]) => ids.filter((id) => reader.version(at(id)) !== undefined).length,
    entryBytes: () => entryTable.logs.reduce((sum, log) => sum + log.bytes, 0),
    probationShare: () => (entryTable.logs[probation]?.bytes ?? 0) / bytesMax,
  }
}

test('small unread entries outlive larger ones that were written before them, under all settings', async (t) => {
  for (const settings of candidateSettings) {
    for (const pageBytes of [1_000, 8_000]) {
      const { write, writePages, left } = fullStore(MiB, pageBytes, settings)
      const codes = write(100, 50)
      writePages(0.5, true)
      t.equal(left(codes), 100, `among pages of ${pageBytes} bytes, with ${JSON.stringify(settings)}`)
    }
  }
})

test('an unread entry above a quarter of the mean size is evicted from probation', async (t) => {
  const survivors = [800, 1_100].map((bytes) => {
    const { write, writePages, left } = fullStore(MiB, 4_000, withProbation(0.01))
    const entries = write(5, bytes)
    writePages(0.05)
    return left(entries)
  })
  t.strictSame(survivors, [5, 0])
})

test('in the main queue, a small entry stays only if it is read', async (t) => {
  const { write, writePages, read, left } = fullStore(MiB, 1_000, withProbation(0.1))
  const [used, unused] = [write(50, 50), write(50, 50)]
  for (let round = 0; round < 10; round++) {
    writePages(0.5, true)
    for (const id of used) read(id)
  }
  t.strictSame([left(used), left(unused)], [50, 0])
})

test('a flood of small unread entries takes about a quarter of the bytes of all entries', async (t) => {
  const { write, read, left, entryBytes } = fullStore(MiB, 4_000, withProbation(0.01))
  const pages = Array.from({ length: 1_000 }, () => write(1, 4_000).filter(read)).flat()
  write(30_000, 50)
  const share = 1 - (left(pages) * 4_000) / entryBytes()
  t.ok(share > 0.2 && share < 0.3, String(share))
})

test('promoting small entries does not use up the passes of entries that were read', async (t) => {
  const { use, write, writePages, read, left } = fullStore(MiB, 20_000, withProbation(0.3))
  const entries = [...write(2 * passesMax, 50), ...write(3, 20_000).filter(read)]
  // A single eviction meets all of them when probation shrinks.
  use(withProbation(0.01))
  writePages(0.2)
  t.equal(left(entries), 2 * passesMax + 3)
})

test('markers beyond their budget are promoted like any small entry', async (t) => {
  const { write, writePages, noteMarker, left } = fullStore(MiB, 8_000, withProbation(0.01))
  // These take more than a tenth of the memory, and the budget is 4 %.
  const markers = Array.from({ length: 1_200 }, () => write(1, 60).map(noteMarker)).flat()
  writePages(0.5)
  t.equal(left(markers), 1_200)
})

test('one eviction moves a limited number of small entries, and spares a lock behind them', async (t) => {
  const { use, write, writePages, most, left, probationShare } = fullStore(64 * MiB, 20_000, withProbation(0.3))
  const burst = write(100_000, 20)
  const lock = write(1, 20, lockType)
  use(withProbation(0.01))
  writePages(0.4)
  t.ok(probationShare() < 0.02, 'probation has shrunk')
  t.ok(most.entries >= smallEntriesMax && most.entries <= smallEntriesMax + passesMax + 1, `${most.entries} entries`)
  t.ok(most.bytes <= passedBytesMax, `${most.bytes} bytes`)
  t.equal(left(lock), 1)
  const lost = burst.length - left(burst)
  t.ok(lost > 0 && lost <= burst.length / smallEntriesMax, `each eviction at the limit takes one of them: ${lost}`)
})

test('one eviction copies a limited number of bytes of small entries, and spares a lock behind them', async (t) => {
  const { use, write, writePages, most, left } = fullStore(96 * MiB, 200_000, withProbation(0.3))
  write(5_000, 4_000)
  const lock = write(1, 20, lockType)
  use(withProbation(0.01))
  writePages(0.4)
  t.ok(most.bytes > passedBytesMax - 200_000 && most.bytes <= passedBytesMax, `${most.bytes} bytes`)
  t.equal(left(lock), 1)
})

test('the simulation of the tuner promotes small entries too, apart from the passes of read ones', async (t) => {
  const cache = new SimulatedCache(withProbation(0.1))
  let hash = 0
  const write = (count: number, bytes: number): number[] =>
    Array.from({ length: count }, () => {
      cache.write(++hash, bytes, MiB)
      return hash
    })
  const left = (hashes: number[]) => hashes.filter((each) => cache.read(each)).length
  write(400, 4_000)
  const [small, read, unread] = [write(2 * passesMax, 50), write(5, 4_000), write(5, 4_000)]
  left(read)
  write(50, 4_000)
  t.strictSame([left(small), left(read), left(unread)], [2 * passesMax, 5, 0])
})
