import type { Core } from '../context.ts'
import { keyReferenceBytes } from '../key-reference.ts'
import type { AskSettled, KeyReference } from '../wire/messages.ts'
import type { Acceptance, CopyApplier } from './copy-applier.ts'

/** The most bytes of keys in one fetch request. */
const requestBytesMax = 65_536

interface Fetch {
  readonly reference: KeyReference
  /** Called with whether the source replied. If it did, its record of the key has been processed. */
  readonly done: (answered: boolean) => void
}

interface Lane {
  isUnderWay: boolean
  waiting: Fetch[]
}

/**
 * Fetches single keys that commands are waiting for. Each source has one request in flight, and keys needed in the
 * meantime are batched into the next one.
 */
export class Fetches {
  readonly #core: Core
  readonly #applier: CopyApplier
  readonly #accepts: Acceptance
  readonly #lanes = new Map<string, Lane>()

  constructor(core: Core, applier: CopyApplier, accepts: Acceptance) {
    this.#core = core
    this.#applier = applier
    this.#accepts = accepts
  }

  fetch(source: string, { reference, done }: Fetch): void {
    let lane = this.#lanes.get(source)
    if (lane === undefined) {
      lane = { isUnderWay: false, waiting: [] }
      this.#lanes.set(source, lane)
    }
    lane.waiting.push({ reference, done })
    this.#go(source, lane)
  }

  #go(source: string, lane: Lane): void {
    if (lane.isUnderWay) return
    if (lane.waiting.length === 0) {
      this.#lanes.delete(source)
      return
    }
    let count = 0
    for (let bytes = 0; count < lane.waiting.length && bytes < requestBytesMax; count++) {
      bytes += keyReferenceBytes((lane.waiting[count] as Fetch).reference)
    }
    const asked = lane.waiting.splice(0, count)
    lane.isUnderWay = true
    const request = { type: 'fetch', references: asked.map(({ reference }) => reference) } as const
    this.#core.ask(
      source,
      request,
      (outcome) => this.#settled(source, asked, outcome),
      this.#core.settings.replicaTimeoutMs,
    )
  }

  #settled(source: string, asked: Fetch[], outcome: AskSettled): void {
    const lane = this.#lanes.get(source) as Lane
    lane.isUnderWay = false
    const reply = outcome.type === 'reply' && outcome.reply.type === 'copies' ? outcome.reply : undefined
    if (reply !== undefined) this.#applier.take(reply.copies, this.#accepts)
    // If the reply was full, its cursor says how many of the keys it covers.
    const looked = reply === undefined ? asked.length : Math.max(1, reply.cursor ?? asked.length)
    lane.waiting.unshift(...asked.slice(looked))
    this.#go(source, lane)
    for (const { done } of asked.slice(0, looked)) done(reply !== undefined)
  }
}
