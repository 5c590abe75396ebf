/**
 * A model-based test that compares the store with a simple Map under random operations. It covers versions, expiry,
 * tombstones, tags, eviction, compaction, memory shares and clock steps. The limits are tiny and random, so even a
 * short run reaches them often.
 */

import * as fc from 'fast-check'
import { ByteStore, bytesMaxMin } from '#node/store/byte-store.js'
import { restBytes } from '#node/store/memory/segments.js'
import type { Change, Entry, EvictedEntry, KeyLocation, KeyRange, ReadTarget } from '#node/store/store.js'
import { tagHash } from '#node/store/tag-log.js'
import type { DeletionBudgets } from '#node/store/version-floors.js'
import { encodeTag, packTags } from '#sdk/protocol/index.js'
import { tokenCount } from '#sdk/ring/index.js'
import { withoutPoison } from '#support/self-checks.ts'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { sampledRuns } from '../../sample.ts'
import { removeEntry, writeEntry } from './entries.ts'
import { NaiveStore } from './naive-store.ts'
import { bytesFor } from './values.ts'

const kinds = [
  'write',
  'write',
  'write',
  'write',
  'read',
  'read',
  'remove',
  'apply',
  'tombstone',
  'sweep',
  'compact',
  'step',
  'coordinate',
  'evict',
  'settle',
  'drop',
  'cut',
] as const
const caches = ['default', 'sessions', 'files'] as const

interface Operation {
  readonly kind: (typeof kinds)[number]
  readonly key: number
  readonly size: number
  readonly ttlMs: number | undefined
}

interface Limits {
  readonly bytesMax: number
  readonly segmentBytes: number
  readonly shares: ReadonlyMap<string, number>
  readonly budgets?: Partial<DeletionBudgets>
}

const defaultLimits: Limits = { bytesMax: bytesMaxMin, segmentBytes: 2 ** 18, shares: new Map() }

/**
 * Generates memory limits of 160 KiB to 1 MiB. Each cache may get a memory share, and the shares sum to at most 0.9.
 */
const tinyLimits: fc.Arbitrary<Limits> = fc.noBias(
  fc.record({
    bytesMax: fc.integer({ min: 160 * 1_024, max: 1_024 * 1_024 }),
    segmentBytes: fc.constantFrom(4_096, 8_192, 16_384),
    budgets: fc.record({
      tombstoneBytesMax: fc.integer({ min: 0, max: 8_192 }),
      tagRecordsMax: fc.integer({ min: 1, max: 64 }),
      expiredVersionBytesMax: fc.integer({ min: 0, max: 4_096 }),
    }),
    shares: fc.tuple(...caches.map(() => fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 90 })))).map((percents) => {
      const total = percents.reduce((sum, percent) => sum + percent)
      const scale = Math.min(1, 90 / total) / 100
      return new Map(caches.map((cache, at) => [cache, (percents[at] as number) * scale]))
    }),
  }),
)

/** Generates value sizes up to `bytesMax`, spread evenly over `magnitudes` powers of two. */
function sizesUpTo(bytesMax: number, magnitudes: number): fc.Arbitrary<number> {
  return fc
    .tuple(fc.nat(magnitudes), fc.nat(1_000))
    .map(([halvings, share]) => Math.floor((bytesMax * share) / 1_000 / 2 ** halvings))
}

function operations(keys: number, size: fc.Arbitrary<number>): fc.Arbitrary<Operation[]> {
  const operation = fc.record({
    kind: fc.constantFrom(...kinds),
    key: fc.nat(keys),
    size,
    ttlMs: fc.option(fc.oneof(fc.integer({ min: 1, max: 5_000 }), fc.integer({ min: 1, max: 10_000_000 })), {
      nil: undefined,
    }),
  })
  return fc.array(operation, { minLength: 1_500, maxLength: 2_500, size: 'max' })
}

function placeOf(key: number): KeyLocation {
  const bytes = Buffer.from(`key:${key}`.padEnd(4 + (key % 90), '.'))
  // Half of the keys map to just two tables of the hash index, so that those tables grow and shrink.
  const token = (key * 7_919) % (key % 2 === 0 ? 32 : tokenCount)
  return { token, cache: caches[key % caches.length] as string, key: bytes }
}

/** Maps a value size to one of seven tag names. */
function tagOf(size: number): string {
  return `tag-${size % 7}`
}

function nameOf({ cache, key }: KeyLocation): string {
  return `${cache}/${Buffer.from(key)}`
}

class Machine {
  readonly store: ByteStore
  readonly limits: Limits
  readonly naive = new NaiveStore()
  now = 0
  version = 0
  operations = 0
  /** The number of entries removed by explicit `evict` calls, as opposed to memory pressure. */
  evictedByOrder = 0
  /** The number of writes that evicted entries while another cache was protected by its memory share. */
  evictionsBesideShares = 0
  /** The number of writes that were not stored because the only available memory was in other caches' shares. */
  unstored = 0
  /** The number of tombstones that the store dropped and replaced with a version floor. */
  floored = 0
  /** The keys of the latest prefetch batch, with their prefetch tickets. */
  readonly #expected = new Map<string, KeyRange>()
  /** The names and versions of all entries that the store has reported as evicted. */
  readonly #evicted = new Set<string>()

  constructor(limits = defaultLimits) {
    this.limits = limits
    this.store = new ByteStore({ ...limits, secret: [1, 2], now: 0 })
    this.store.setCoordinatedTokens(() => true)
  }

  run({ kind, key, size, ttlMs }: Operation): void {
    if (++this.operations % 250 === 0) this.store.audit()
    const place = placeOf(key)
    const known = this.known(place)
    if (kind === 'step') this.now += size % 4_000
    else if (kind === 'sweep') this.store.sweep(this.now, 10)
    else if (kind === 'compact') this.store.compact()
    else if (kind === 'coordinate') this.store.setCoordinatedTokens((token) => (token + key) % 3 > 0)
    else if (kind === 'settle') this.store.cleanUp()
    else if (kind === 'evict') this.evict(place, known)
    else if (kind === 'read') this.read(place, known)
    else if (kind === 'remove') this.remove(place, known)
    else if (kind === 'drop') this.drop(key)
    else if (kind === 'cut') this.invalidate(place, size)
    else this.checkShares(place, size, () => this.write(kind, place, { known, size, ttlMs }))
  }

  /**
   * Returns the reference model's entry or tombstone for a key. If the real store has dropped the tombstone, asserts
   * that a version floor covers it.
   */
  known(place: KeyLocation): Change | undefined {
    const known = this.naive.get(place, this.now)
    if (known?.type !== 'tombstone' || this.store.version(place, this.now) !== undefined) return known
    equal(this.store.floors.dropped(place.token) >= known.version, true, 'a floor covers the dropped tombstone')
    this.naive.delete(place)
    this.floored++
    return undefined
  }

  /** Runs a write, then checks the memory accounting and that no entry protected by a memory share was evicted. */
  checkShares(written: KeyLocation, size: number, write: () => void): void {
    const { bytesMax, shares } = this.limits
    const shareOf = (cache: string) => (shares.get(cache) ?? 0) * bytesMax
    // Reading the store's statistics frees expired entries as a side effect. Skip this check if no cache has a memory
    // share, so that some test runs still write over expired entries.
    if (caches.every((cache) => shareOf(cache) === 0)) {
      write()
      return
    }
    const before = this.store.stats(this.now).caches
    const held = new Map([...before].map(([cache, { bytes }]) => [cache, bytes]))
    const isWithinShare = (cache: string) => (held.get(cache) ?? 0) <= shareOf(cache)
    const hasProtected = [...held.keys()].some((cache) => cache !== written.cache && isWithinShare(cache))
    write()
    const after = this.checkAccounting()
    const evicted = this.takeEvicted()
    if (hasProtected && evicted.length > 0) this.evictionsBesideShares++
    for (const { location: place } of evicted) {
      const { cache } = place
      if (nameOf(place) === nameOf(written)) {
        if (held.size === Number(held.has(cache))) throw new Error(`${size} bytes were not stored for no reason`)
        this.unstored++
      } else if (isWithinShare(cache)) {
        equal(cache, written.cache, 'the cache that lost an entry within its share')
        for (const [other, { bytes }] of after) {
          if (other !== cache && bytes > shareOf(other)) throw new Error(`${cache} lost an entry before ${other}`)
        }
      }
      const known = this.naive.get(place, this.now)
      if (known?.type === 'entry') held.set(cache, (held.get(cache) ?? 0) - known.value.length)
    }
  }

  /**
   * Checks that the store's byte counts agree with each other and stay within the limits. Returns the statistics per
   * cache.
   */
  checkAccounting(): ReadonlyMap<string, { readonly bytes: number }> {
    const { bytesMax, segmentBytes } = this.limits
    const stats = this.store.stats(this.now)
    const { values, keys, headers, tombstones, index } = stats.bytesByKind
    equal(stats.bytes, values + keys + headers + tombstones + index, 'bytes by kind')
    const ofCaches = [...stats.caches.values()].reduce((sum, { bytes }) => sum + bytes, 0)
    equal(ofCaches, values + keys + headers, 'bytes by cache')
    // Allow one extra segment, because an index table can grow after the write has already freed its memory.
    if (stats.bytes > bytesMax + segmentBytes) throw new Error(`${stats.bytes} bytes of ${bytesMax}`)
    const packed = Math.ceil(Math.max(bytesMax / (segmentBytes - restBytes), (1.04 * bytesMax) / segmentBytes))
    const peak = this.store.peakSegmentBytes / segmentBytes
    if (peak > packed + 24) throw new Error(`${peak} segments were taken for a budget of ${packed}`)
    return stats.caches
  }

  /**
   * Removes an entry from the reference model because the store no longer has it. Throws unless the store reported its
   * eviction.
   */
  lose(place: KeyLocation): void {
    this.takeEvicted()
    const name = `${nameOf(place)}@${this.naive.get(place, this.now)?.version}`
    if (!this.#evicted.has(name)) throw new Error(`${name} was lost without being evicted`)
    this.naive.lose(place)
  }

  /**
   * Prefetches the keys of upcoming operations. Each key is passed as a range within a larger buffer. Other operations
   * may run between a key's prefetch and its read, which can make the prefetched location stale.
   */
  prepare(operations: readonly Operation[]): void {
    this.#expected.clear()
    for (const { key, kind } of operations) {
      const { token, cache, key: bytes } = placeOf(key)
      const parts = [Buffer.from('..'), bytes]
      const range = { cache, bytes: Buffer.concat(parts), from: 2, to: 2 + bytes.length, ticket: -1 }
      this.store.queuePrefetch(token, range, kind !== 'read')
      this.#expected.set(nameOf(placeOf(key)), range)
    }
    this.store.prefetch()
  }

  read(place: KeyLocation, known: Change | undefined): void {
    const expected = this.#expected.get(nameOf(place))
    const entry = expected === undefined ? this.store.read(place, this.now) : this.#readExpected(place, expected)
    if (known === undefined || known.type === 'tombstone') equal(entry, undefined, 'read of an absent key')
    else if (entry === undefined) this.lose(place)
    else this.same(place, entry, known)
  }

  #readExpected({ token }: KeyLocation, range: KeyRange): Entry | undefined {
    let value = new Uint8Array(0)
    let tags: Uint8Array | undefined
    const reading: ReadTarget = {
      isWhole: true,
      target: value,
      at: 0,
      length: 0,
      contentType: '',
      version: 0,
      expiresAt: undefined,
      onFound: () => {
        value = new Uint8Array(reading.length)
        reading.target = value
        tags = reading.tags
      },
    }
    if (this.store.readInto(token, range, this.now, reading) !== 'hit') return undefined
    const { contentType, version, expiresAt } = reading
    return { value, contentType, version, expiresAt, tags }
  }

  remove(place: KeyLocation, known: Change | undefined): void {
    const removed = removeEntry(this.store, place, this.now)
    if (known?.type !== 'entry') equal(removed, false, 'removal of an absent key')
    else if (removed) this.naive.delete(place)
    else this.lose(place)
  }

  /**
   * Evicts a key explicitly. Every second operation passes a version that the store never held, which must evict
   * nothing.
   */
  evict(place: KeyLocation, known: Change | undefined): void {
    const version = (known?.version ?? 0) + (this.operations % 2)
    const evicted = this.store.evict(place, version, this.now)
    if (!evicted) return
    equal(known?.type, 'entry', 'evicted')
    equal(version, known?.version, 'version evicted')
    this.naive.lose(place)
    this.evictedByOrder++
  }

  /** Drains the store's list of evictions, and checks that none of the listed versions is still stored. */
  takeEvicted(): readonly EvictedEntry[] {
    const { evicted } = this.store.takeEvicted()
    for (const { location: place, version } of evicted) {
      if (this.store.version(place, this.now) === version) throw new Error('an evicted entry is still there')
      this.#evicted.add(`${nameOf(place)}@${version}`)
    }
    return evicted
  }

  /** Drops one ring token in a thousand, so that most entries remain. */
  drop(key: number): void {
    const tokens: number[] = []
    for (let token = key % 1_000; token < tokenCount; token += 1_000) tokens.push(token)
    this.store.drop(tokens)
    for (const { place } of this.naive.values(this.now)) if (tokens.includes(place.token)) this.naive.delete(place)
  }

  /** Invalidates a tag, sometimes with a version older than the latest write. */
  invalidate({ cache }: KeyLocation, size: number): void {
    const version = Math.max(0, this.version - (size % 3) * 20)
    this.store.invalidate({ cache, tag: tagHash(encodeTag(tagOf(size))), version }, this.now)
    this.naive.invalidate({ cache, tag: tagOf(size), version })
  }

  write(
    kind: 'write' | 'apply' | 'tombstone',
    place: KeyLocation,
    { known, size, ttlMs }: { known: Change | undefined; size: number; ttlMs: number | undefined },
  ): void {
    // A third of the replicated changes arrive late, with a version that may be lower than the stored one.
    const isLate = kind !== 'write' && size % 3 === 0
    // A late change may restore a version that was evicted, so check the list of evictions before applying it.
    if (isLate) this.takeEvicted()
    const version = isLate ? Math.max(1, this.version - 50) : ++this.version
    const expiresAt = ttlMs === undefined ? undefined : this.now + ttlMs
    const value = bytesFor(place, version, size)
    const contentType = `text/${size % 1_500}`
    const tags = size % 4 === 0 ? undefined : packTags([tagOf(size), `a longer tag ${size}`])
    const entry: Change = { type: 'entry', value, contentType, version, expiresAt, tags }
    // The store may have dropped a tag invalidation that is newer than this tagged write. The replication engine
    // rejects such writes, so skip it.
    if (tags !== undefined && this.store.floors.mayBeInvalidated(place.cache, version)) return
    const held = this.store.version(place, this.now)
    if (held === undefined && known?.type === 'entry') this.lose(place)
    else equal(held, this.known(place)?.version, 'version held')
    if (kind === 'write') {
      const replaces = held !== undefined && known?.type === 'entry'
      equal(writeEntry(this.store, place, entry, this.now), replaces ? 'replaced' : 'created', 'outcome of a write')
      this.naive.set(place, entry)
      return
    }
    const change: Change =
      kind === 'apply' ? entry : { type: 'tombstone', version, keptUntil: this.now + (ttlMs ?? 600_000) }
    const removed = kind === 'apply' ? this.store.removedVersion(place, this.now) : 0
    equal(removed <= this.naive.highestVersion(place), true, 'the key has had the removed version')
    const isNew = removed <= version && (held === undefined || held < version)
    equal(this.store.apply(place, change, this.now), isNew ? 'applied' : 'stale', 'outcome of a change')
    if (isNew) this.naive.set(place, change)
  }

  /**
   * Pages through a subset of the tokens while running operations between pages. Every entry that existed throughout
   * must appear on some page.
   */
  pageAmid(operations: readonly Operation[]): void {
    const tokens = (token: number): boolean => token % 4 !== 0
    const throughout = new Map<string, KeyLocation>()
    const nameOf = ({ cache, key }: KeyLocation): string => `${cache}/${Buffer.from(key).toString('latin1')}`
    for (const { place } of this.naive.values(this.now)) if (tokens(place.token)) throughout.set(nameOf(place), place)
    const seen = new Set<string>()
    const left = [...operations]
    let cursor: number | undefined
    do {
      for (const [name, place] of throughout) {
        if (this.store.version(place, this.now) === undefined) throughout.delete(name)
      }
      const page = this.store.page({ tokens, cursor, changesMax: 7, bytesMax: 10_000 }, this.now)
      page.each((place) => {
        if (!tokens(place.token)) throw new Error('A page contains a token that was not requested')
        seen.add(nameOf(place))
      })
      cursor = page.cursor
      for (const operation of left.splice(0, 10)) this.run(operation)
      if (left.length % 50 === 0) this.store.compact()
    } while (cursor !== undefined)
    for (const name of throughout.keys()) if (!seen.has(name)) throw new Error(`${name} is on no page`)
  }

  same(place: KeyLocation, entry: Entry, known: Change & { type: 'entry' }): void {
    equal(entry.version, known.version, 'version')
    equal(entry.expiresAt, known.expiresAt, 'deadline')
    equal(entry.contentType, known.contentType, 'content type')
    equal(String(entry.tags), String(known.tags), 'tags')
    equal(Buffer.compare(entry.value, known.value), 0, `value of ${Buffer.from(place.key)}`)
  }

  /** Runs the final checks: reads every key, and compares the store's statistics with its actual contents. */
  finalCheck(): void {
    // The background sweep frees entries with invalidated tags after a delay. Run it twice, because the first pass may
    // have started before the invalidation.
    for (let rests = 0; rests < 2; rests++) {
      this.now += 60_000
      this.store.sweep(this.now, 10)
      while (this.store.cleanUp());
    }
    this.takeEvicted()
    for (const { place, change } of this.naive.values(this.now)) {
      if (change.type === 'entry') this.read(place, change)
    }
    while (this.store.sweep(this.now, 1_000) > 0);
    for (const { place, change } of this.naive.values(this.now)) {
      if (change.type === 'tombstone')
        equal(this.store.version(place, this.now), this.known(place)?.version, 'a tombstone')
    }
    const stats = this.store.stats(this.now)
    const left = this.naive.values(this.now)
    equal(stats.entries, left.filter(({ change }) => change.type === 'entry').length, 'entries')
    equal(stats.tombstones, left.length - stats.entries, 'tombstones')
    if (this.naive.lost > stats.evictions) throw new Error(`${this.naive.lost} lost, ${stats.evictions} evicted`)
    this.checkAccounting()
    this.page(left.length)
  }

  /**
   * Checks that paging returns every entry and tombstone, and that an empty store that applies them gets the same
   * digests.
   */
  page(expected: number): void {
    const copy = new ByteStore({ bytesMax: bytesMaxMin, secret: [3, 4], now: this.now })
    const seen = new Set<string>()
    let cursor: number | undefined
    do {
      const page = this.store.page({ tokens: () => true, cursor, changesMax: 20, bytesMax: 1e6 }, this.now)
      page.each((place, change) => {
        seen.add(`${place.cache}/${Buffer.from(place.key).toString('latin1')}`)
        equal(copy.apply(place, change, this.now), 'applied', 'a page applied to an empty store')
        if (change.type === 'entry') this.same(place, change, this.store.change(place, this.now) as typeof change)
      })
      cursor = page.cursor
    } while (cursor !== undefined)
    equal(seen.size, expected, 'changes on all pages')
    if (copy.stats(this.now).evictions > 0) return
    for (let token = 0; token < 16_384; token++) {
      const [copied, own] = [copy.digest(token), this.store.digest(token)]
      if (copied.entries === own.entries && copied.low === own.low && copied.high === own.high) continue
      equal(JSON.stringify(copied), JSON.stringify(own), `digest of token ${token}`)
    }
  }
}

function equal(found: unknown, wanted: unknown, what: string): void {
  if (found !== wanted) throw new Error(`${what}: found ${String(found)}, expected ${String(wanted)}`)
}

function play(limits: Limits, list: readonly Operation[]): Machine {
  const machine = new Machine(limits)
  for (const [index, operation] of list.entries()) {
    if (index % 16 === 0) machine.prepare(list.slice(index, index + 12))
    machine.run(operation)
  }
  machine.finalCheck()
  return machine
}

test('with small values, the store loses no entries', async (t) => {
  // This store has one large arena, as in production. The other tests have several small ones.
  withoutPoison(t)
  const property = fc.property(operations(1_000, sizesUpTo(1_024, 10)), (list) => {
    const machine = play(defaultLimits, list)
    equal(machine.store.evictions, machine.evictedByOrder, 'evictions')
    equal(machine.floored, 0, 'dropped tombstones')
  })
  await holds(t, 'the store matches the reference model', property, sampledRuns(10))
})

test('paging returns every entry that exists throughout, despite writes, drops, evictions and compaction', async (t) => {
  let checked = 0
  const property = fc.property(tinyLimits, operations(1_000, sizesUpTo(8_192, 13)), (limits, list) => {
    const machine = new Machine(limits)
    for (const operation of list.slice(0, 700)) machine.run(operation)
    machine.pageAmid(list.slice(700))
    checked++
  })
  await holds(t, 'pages are complete', property, 15)
  t.equal(checked, 15)
})

test('with tiny limits, reads are correct, every loss is a reported eviction, and shares and limits hold', async (t) => {
  const runs = Number(process.env.STORE_MODEL_RUNS ?? 40)
  const reached = { evictions: 0, compactedBytes: 0, evictionsBesideShares: 0, unstored: 0, floored: 0 }
  const cases = fc.tuple(tinyLimits, fc.constantFrom(1, 5, 30)).chain(([limits, smallPerLarge]) => {
    const small = { arbitrary: sizesUpTo(2_048, 8), weight: smallPerLarge }
    const large = { arbitrary: sizesUpTo(limits.bytesMax / 2, 4), weight: 1 }
    return fc.tuple(fc.constant(limits), fc.noBias(operations(600, fc.oneof(small, large))))
  })
  const property = fc.property(cases, ([limits, list]) => {
    const machine = play(limits, list)
    reached.evictions += machine.store.evictions - machine.evictedByOrder
    reached.compactedBytes += machine.store.stats(machine.now).compactedBytes
    reached.evictionsBesideShares += machine.evictionsBesideShares
    reached.unstored += machine.unstored
    reached.floored += machine.floored
  })
  await holds(t, 'the store matches the reference model, apart from evictions', property, runs)
  for (const [name, count] of Object.entries(reached)) t.ok(count > 0, `${name}: ${count}`)
})
