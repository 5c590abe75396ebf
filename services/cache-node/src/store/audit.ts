/**
 * The audit recomputes a store's bookkeeping from its entries, and reports the first difference as a failed assertion.
 * It changes nothing. It reads every header and key, so it runs only in tests and simulators.
 *
 * This file compares the structures with each other. A structure with private state checks that in its own `audit`.
 */
import { assert, isAssertionFailure } from '@ringhold/sdk/internal/protocol'
import { Digests } from './digests.ts'
import type { StoreEngine } from './engine.ts'
import type { EntryTable } from './entry-table.ts'
import { cacheBitOf } from './eviction/reservations.ts'
import { replicas } from './memory/entry.ts'

/** The changes between two periodic audits. They grow with the store, so audits add a few percent to its work. */
const changesPerAudit = { fixed: 2_048, perEntry: 32 }
/** A larger store gets no periodic audit, because its peers would notice the stall. */
const largeStoreEntries = 20_000

export function isAuditDue({ index, unauditedChanges }: EntryTable): boolean {
  const { fixed, perEntry } = changesPerAudit
  return index.entries <= largeStoreEntries && unauditedChanges >= fixed + perEntry * index.entries
}

export function audit({ entryTable, invalidations }: StoreEngine): void {
  const { index, fields, wheel, droppedTokens } = entryTable
  entryTable.unauditedChanges = 0
  try {
    const addresses = index.audit()
    const current = addresses.filter((address) => fields.isCurrent(address))
    auditLogs(entryTable, addresses)
    auditCaches(entryTable, addresses)
    droppedTokens.audit(addresses, fields)
    auditLookups(entryTable, current)
    auditCounters(entryTable, addresses, current)
    auditDigests(entryTable, current)
    auditNotes(entryTable, addresses)
    wheel.audit(addresses)
    invalidations.audit()
  } catch (error) {
    if (!isAssertionFailure(error)) throw error
  }
}

function auditLogs({ logs, fields, segments, index }: EntryTable, addresses: readonly number[]): void {
  const owned = logs.flatMap((log, id) => log.audit(addresses.filter((address) => fields.log(address) === id)))
  segments.audit([...owned, ...index.ownedSegments])
}

function auditCaches({ names, fields, segments }: EntryTable, addresses: readonly number[]): void {
  const counts = new Map(
    [...names.values()].map((cache) => [cache, { entries: 0, replicas: 0, bytes: 0, tombstones: 0 }]),
  )
  for (const address of addresses) {
    const cache = names.of(fields.cache(address))
    const count = counts.get(cache)
    assert(count !== undefined, 'a cache keeps its id while it has entries')
    const mask = segments.cacheMasks[segments.segmentOf(address)] as number
    assert((mask & cacheBitOf(cache)) !== 0, "a segment's mask has the caches of its entries")
    if (fields.isTombstone(address)) count.tombstones++
    else {
      count.entries++
      count.replicas += Number(fields.log(address) === replicas)
      count.bytes += fields.size(address)
    }
  }
  for (const [cache, count] of counts) assert(hasCounts(cache, count), "a cache's counters match its entries")
}

function auditLookups(entryTable: EntryTable, current: readonly number[]): void {
  const { fields, segments, names } = entryTable
  for (const address of current) {
    const from = segments.byteIn(address) + fields.headerLength(address)
    const key = { bytes: segments.bytesOf(address), from, to: from + fields.keyLength(address) }
    const found = entryTable.find(
      fields.token(address),
      entryTable.hashAt(address),
      names.of(fields.cache(address)),
      key,
    )
    assert(found === address, 'a lookup finds the only entry of its key')
  }
}

/** The entries of a dropped ring token leave the counts at once, but their bytes count until they are freed. */
function auditCounters(
  { fields, counters }: EntryTable,
  addresses: readonly number[],
  current: readonly number[],
): void {
  const tombstones = current.filter((address) => fields.isTombstone(address)).length
  assert(
    hasCounts(counters, { entries: current.length - tombstones, tombstones }),
    "the store's counters match its entries",
  )
  const bytes = { keys: 0, values: 0, headers: 0, tombstones: 0 }
  for (const address of addresses) {
    if (fields.isTombstone(address)) bytes.tombstones += fields.size(address)
    else {
      bytes.keys += fields.keyLength(address)
      bytes.values += fields.valueLength(address)
      bytes.headers += fields.size(address) - fields.keyLength(address) - fields.valueLength(address)
    }
  }
  assert(hasCounts(counters.bytes, bytes), "the store's bytes of each kind match its entries")
}

function auditDigests(entryTable: EntryTable, current: readonly number[]): void {
  const { fields, digests, tombstoneDigests } = entryTable
  const expected = new Digests()
  const add = (address: number): void =>
    expected.add(fields.token(address), entryTable.checksumAt(address), fields.version(address))
  for (const address of current) if (fields.isTombstone(address)) add(address)
  assert(tombstoneDigests.equals(expected), "a ring token's tombstone digest matches its tombstones")
  for (const address of current) if (!fields.isTombstone(address)) add(address)
  assert(digests.equals(expected), "a ring token's digest matches its entries and tombstones")
}

function auditNotes(entryTable: EntryTable, addresses: readonly number[]): void {
  const { fields, notes } = entryTable
  if (notes.size === 0) return
  const noted = addresses.filter((address) => notes.get(entryTable.hashAt(address), fields.version(address)))
  // Two keys can share a hash and a version, and then both find the note.
  assert(noted.length >= notes.size, 'every note belongs to a stored value')
}

function hasCounts<Name extends string>(
  actual: Record<NoInfer<Name>, number>,
  expected: Record<Name, number>,
): boolean {
  return (Object.keys(expected) as Name[]).every((name) => actual[name] === expected[name])
}
