/**
 * Tracks the writes that were in flight when this node was paused or cut off, and that no replica has confirmed. The
 * node applies them, but its replica may have taken over and written their keys without them. The replica's value then
 * wins, so the retry of such a write must not report the first attempt as a success.
 *
 *      this node    +1 = 8 ─╳                  claims, gets 8 from the replica      the retry of +1: unknown outcome
 *      replica               takes over, +1 = 8
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { Write } from '../commands/in-flight-write.ts'
import type { ReplicationContext } from '../context.ts'
import type { NodeCommand } from '../node-command.ts'
import { keyReferenceText } from '../record.ts'
import { watermarkKeptMs } from './sequence-watermarks.ts'

/** A key's unconfirmed writes: the newest version, and their entry numbers in the deduplication table. */
interface KeyWrites {
  version: Version
  readonly numbers: number[]
  /** When the last of them was added. */
  at: number
}

export class UnconfirmedWrites {
  readonly #context: ReplicationContext
  /** The keys that this node has not written again since, oldest first. */
  readonly #keys = new Map<string, KeyWrites>()
  /** The entry numbers of the overwritten writes, each with the time at which that was found, oldest first. */
  readonly #overwritten = new Map<number, { readonly at: number }>()

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  add({ location, change, dedupNumber }: Write): void {
    const key = keyReferenceText(location)
    const writes: KeyWrites = this.#keys.get(key) ?? { version: 0, numbers: [], at: 0 }
    this.#keys.delete(key)
    this.#keys.set(key, writes)
    writes.version = Math.max(writes.version, change.version)
    if (dedupNumber !== 0) writes.numbers.push(dedupNumber)
    writes.at = this.#context.now
  }

  /** Checks, before this node writes a key again, whether another node has overwritten its unconfirmed writes. */
  checkKey(command: NodeCommand): void {
    if (this.#keys.size === 0) return
    const { store, now } = this.#context
    const key = keyReferenceText(command)
    const writes = this.#keys.get(key)
    if (writes === undefined) return
    this.#keys.delete(key)
    if ((store.version(command, now) ?? 0) <= writes.version) return
    for (const number of writes.numbers) this.#overwritten.set(number, { at: now })
  }

  /** Returns whether the write with this entry number may have been overwritten by a value that does not include it. */
  isOverwritten(number: number): boolean {
    return this.#overwritten.has(number)
  }

  /** Forgets the writes once they are so old that their retries are refused anyway (coverage.ts). */
  tick(): void {
    if (this.#keys.size + this.#overwritten.size === 0) return
    const time = this.#context.now - watermarkKeptMs
    forgetUntil(this.#keys, time)
    forgetUntil(this.#overwritten, time)
  }
}

function forgetUntil<Key>(oldestFirst: Map<Key, { readonly at: number }>, time: number): void {
  for (const [key, { at }] of oldestFirst) {
    if (at > time) return
    oldestFirst.delete(key)
  }
}
