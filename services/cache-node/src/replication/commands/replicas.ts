/**
 * Replicas: sending writes to the other owners of their tokens. All that is written before the effects are taken leaves
 * as one request for each owner.
 *
 * An owner that does not answer in time costs one wait, not one for each write: it is skipped from then on, but for one
 * attempt every replicaTimeoutMs, until it answers anything. What it missed is kept as hints.
 */
import { tokenCount } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import { TokenSet } from '../token-set.ts'
import type { ReplicatedRecord, RpcResult } from '../wire/messages.ts'
import type { HintedHandoff } from './hinted-handoff.ts'
import type { Write } from './write.ts'

/** Copies of one request at most. */
const batchMax = 1_024
const none: readonly Replica[] = []

/** Link is one owner, and what is to leave for it. */
export class Replica {
  readonly name: string
  records: ReplicatedRecord[] = []
  writes: Write[] = []
  bytes = 0
  /** When to try it again; undefined: it answers. */
  retryAt: number | undefined = undefined

  constructor(name: string) {
    this.name = name
  }
}

export class Replicas {
  readonly #context: ReplicationContext
  readonly #hints: HintedHandoff
  readonly #replicas = new Map<string, Replica>()
  /**
   * By token the number of its list, as far as it was asked for under the present ring; 0: it was not. Tokens with the same
   * owners share one: a list for each would lie apart, and every write would wait for the memory twice.
   */
  readonly #listOf = new Uint16Array(tokenCount)
  /** Those whose list is empty: a bitmap that stays in the processor's caches, for the question that every write asks. */
  readonly #unreplicated = new TokenSet()
  /** By their numbers; the first stands for those that were not asked for. */
  readonly #lists: (readonly Replica[])[] = [[]]
  readonly #numbers = new Map<string, number>()
  #pending: Replica[] = []
  /** How many copies there are to flush. */
  buffered = 0
  /** Bytes of keys and values that were sent. */
  bytesSent = 0

  constructor({ context, hints }: { context: ReplicationContext; hints: HintedHandoff }) {
    this.#context = context
    this.#hints = hints
  }

  ringChanged(): void {
    this.#listOf.fill(0)
    this.#unreplicated.clear()
    this.#lists.length = 1
    this.#numbers.clear()
    for (const name of this.#replicas.keys()) if (!this.#context.view.has(name)) this.#replicas.delete(name)
  }

  /** of lists the owners of a token but this node. */
  of(token: number): readonly Replica[] {
    if (this.#unreplicated.has(token)) return none
    if (this.#listOf[token] === 0) this.#listOf[token] = this.#numberOf(token)
    const replicas = this.#lists[this.#listOf[token] as number] as readonly Replica[]
    if (replicas.length === 0) this.#unreplicated.add(token)
    return replicas
  }

  /** send returns whether the write is told how that went; false: the owner is skipped, and a hint is kept for it. */
  send(replica: Replica, record: ReplicatedRecord, write: Write): boolean {
    const { now, settings } = this.#context
    if (replica.retryAt !== undefined) {
      if (now < replica.retryAt) {
        this.#hints.add(replica.name, write)
        return false
      }
      replica.retryAt = now + settings.replicaTimeoutMs
    }
    if (replica.writes.length === 0) this.#pending.push(replica)
    this.buffered++
    replica.records.push(record)
    replica.writes.push(write)
    replica.bytes += bytesOf(record)
    if (replica.bytes >= settings.pageBytesMax || replica.writes.length >= batchMax) this.#flush(replica)
    return true
  }

  /** flush sends what has come together. */
  flush(): void {
    if (this.buffered === 0) return
    const pending = this.#pending
    this.#pending = []
    this.buffered = 0
    for (const replica of pending) this.#flush(replica)
  }

  /** heard says that a member answered something. */
  noteReply(member: string): void {
    const replica = this.#replicas.get(member)
    if (replica !== undefined) replica.retryAt = undefined
    this.#hints.replay(member)
  }

  #numberOf(token: number): number {
    const { ring, self } = this.#context
    const names = ring.owners(token).filter((name) => name !== self && !this.#context.isAway(name))
    const key = JSON.stringify(names)
    const known = this.#numbers.get(key)
    if (known !== undefined) return known
    const number = this.#lists.push(names.map((name) => this.#replicaNamed(name))) - 1
    this.#numbers.set(key, number)
    return number
  }

  #replicaNamed(name: string): Replica {
    let replica = this.#replicas.get(name)
    if (replica === undefined) {
      replica = new Replica(name)
      this.#replicas.set(name, replica)
    }
    return replica
  }

  #flush(replica: Replica): void {
    const { records, writes } = replica
    if (writes.length === 0) return
    this.bytesSent += replica.bytes
    replica.records = []
    replica.writes = []
    replica.bytes = 0
    const onResult = (outcome: RpcResult) => this.#batchCompleted(replica, writes, outcome)
    this.#context.sendRequest(
      replica.name,
      { type: 'apply', copies: records },
      onResult,
      this.#context.settings.replicaTimeoutMs,
    )
  }

  #batchCompleted(replica: Replica, writes: readonly Write[], outcome: RpcResult): void {
    const results = outcome.type === 'reply' && outcome.reply.type === 'applied' ? outcome.reply.results : undefined
    if (outcome.type !== 'reply') replica.retryAt = this.#context.now + this.#context.settings.replicaTimeoutMs
    for (let at = 0; at < writes.length; at++) {
      const write = writes[at] as Write
      const isHeld = results?.[at] === 'held'
      if (results === undefined) this.#hints.add(replica.name, write)
      else if (!isHeld) this.#hints.leaveToRepair(replica.name, write.place)
      write.onReplicaResult(write, isHeld)
    }
  }
}

function bytesOf(record: ReplicatedRecord): number {
  return record.key.length + (record.type === 'entry' ? record.value.length : 0)
}
