/** Ages a store's entries for the testing kit. The clock itself cannot skip, because timeouts and gossip share it. */
import { lockType } from '@ringhold/sdk/internal/protocol'
import type { StoreEngine } from './engine.ts'
import { tableCount } from './hash-index.ts'

export function ageEntries(engine: StoreEngine, ms: number, lockHolders: readonly string[]): void {
  const { fields, index, wheel } = engine.entryTable
  const age = (_tag: number, address: number) => {
    if (!fields.expires(address) || fields.isTombstone(address) || isHeldLock(engine, address, lockHolders)) return
    wheel.remove(address)
    fields.setDeadline(address, Math.max(engine.now, fields.deadline(address) - ms))
    wheel.add(address)
  }
  for (let table = 0; table < tableCount; table++) index.each(table, age)
}

function isHeldLock(engine: StoreEngine, address: number, holders: readonly string[]): boolean {
  const { contentType, length } = engine.prefixAt(address)
  if (contentType !== lockType) return false
  const { fields } = engine.entryTable
  const valueAt = fields.headerLength(address) + fields.keyLength(address) + length
  const value = new Uint8Array(fields.valueLength(address) - length)
  engine.entryTable.readValue(address, { valueAt, valueLength: value.length }, value, 0)
  return holders.includes(new TextDecoder().decode(value))
}
