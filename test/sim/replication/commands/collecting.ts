/**
 * The collection workload: clients make small changes to large hashes and sorted sets, which are replicated as patches.
 * Each write adds a member of its own, and changes or removes others. The checks run whenever a node stores a value:
 *
 *   - Some coordinator has computed exactly these bytes.
 *   - All copies of a version have equal bytes, unless two coordinators have executed one write with its reserved version.
 *   - While all links work, no hash has a write twice. With broken links, repair can overtake an idempotency key.
 *
 * Until a fault occurs that can lose a write, reads must also find the member of an acknowledged write.
 */
import { hash32Range } from '@ringhold/sdk/ring'
import { decodeResult } from '#node/operations/wire/program.js'
import type { OperationResult } from '#node/replication/commands/operation.js'
import type { KeyLocation } from '#node/store/store.js'
import { operationOf, type RedisCommand } from '../../../node/replication/operations.ts'
import type { Ending } from '../sim-client.ts'
import type { SimNode } from '../sim-node.ts'
import { integerBetween, oneOf, type Random, streamOf } from '../streams.ts'
import { nameOf } from '../watched-store.ts'
import type { World } from '../world.ts'

export const collectionsCache = 'collections'
/** The average number of operations of the main workload per write. */
const operationsPerWrite = 5
/** The most writes of one key that are sent within a round trip, so that they share a draft. */
const burstMax = 4
const paddedMembers = 16
/** A TTL longer than any simulation run. */
const ttlMs = '3600000'

interface Collection {
  readonly name: string
  readonly type: 'hash' | 'zset'
  /** The size of each of the members that make the value large. With 1,100 bytes, it gets a note and an index. */
  readonly padBytes: number
}

const collections: readonly Collection[] = [
  { name: 'small-hash', type: 'hash', padBytes: 80 },
  { name: 'large-hash', type: 'hash', padBytes: 1_100 },
  { name: 'large-zset', type: 'zset', padBytes: 1_100 },
]

export class Collecting {
  readonly #world: World
  readonly #random: Random
  /** The number of each write, by its program. */
  readonly #writes = new Map<string, number>()
  /** For the fingerprint of each computed value: the writes that have produced it, and one that it has twice. */
  readonly #computed = new Map<string, { readonly writes: Set<number>; repeated: number | undefined }>()
  /** The fingerprint of the first copy of each key and version. */
  readonly #stored = new Map<string, string>()
  readonly #acknowledged = new Map<Collection, string[]>(collections.map((collection) => [collection, []]))
  #isOn = false
  #mayBeLost: boolean

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.plan.seed, 'collecting')
    this.#mayBeLost = world.plan.limits !== undefined || world.plan.faults.some(({ type }) => type === 'squeeze')
  }

  start(): void {
    const { schedule, plan, oracle } = this.#world
    this.#isOn = plan.hasCollections === true
    if (this.#isOn) for (const collection of collections) this.#write(collection, this.#fill(collection))
    const next = () => {
      if (!this.#isOn) return
      this.#mayBeLost ||= !oracle.isStrict
      const collection = oneOf(this.#random, collections)
      const burst = integerBetween(this.#random, [1, burstMax])
      for (let at = 0; at < burst; at++)
        schedule.after(this.#random() * plan.latencyMs[1], () => this.#write(collection, this.#change(collection)))
      this.#read(collection)
      schedule.after(2 * this.#random() * burst * operationsPerWrite * plan.gapMs, next)
    }
    next()
  }

  stop(): void {
    this.#isOn = false
  }

  /** Called when a node announces that it has left, and again when its process ends. */
  ended({ membership, ring }: SimNode): void {
    this.#mayBeLost ||= membership.self.status !== 'left' || ring.members.length === 0
  }

  /** Called when a node has run an operation, whose result it may still discard. */
  operated(program: Uint8Array, { isWritten, entry, reply }: OperationResult): void {
    const write = this.#writes.size === 0 ? undefined : this.#writes.get(nameOf(program))
    if (write === undefined || !isWritten || entry === undefined) return
    const fingerprint = fingerprintOf(entry.value)
    const isRepeated = decodeResult(reply)[0] === 2
    const known = this.#computed.get(fingerprint)
    known?.writes.add(write)
    if (known === undefined)
      this.#computed.set(fingerprint, { writes: new Set([write]), repeated: isRepeated ? write : undefined })
  }

  /** Called when a node has stored a value of this workload. */
  stored({ name, store, localNow }: SimNode, location: KeyLocation): void {
    const { oracle } = this.#world
    const change = store.change(location, localNow)
    if (change?.type !== 'entry') return
    const what = `${nameOf(location.key)} at ${change.version}`
    const fingerprint = fingerprintOf(change.value)
    const computed = this.#computed.get(fingerprint)
    if (computed === undefined)
      return void oracle.breach(`${name} holds bytes for ${what} that no coordinator has computed`)
    if (computed.repeated !== undefined && this.#areLinksIntact)
      oracle.breach(`${name} holds ${what}, which has write ${computed.repeated} twice`)
    const first = this.#stored.get(what) ?? fingerprint
    this.#stored.set(what, first)
    this.#world.count('copy of a collection')
    if (first === fingerprint) return
    const isOneWrite = [...computed.writes].some((write) => this.#computed.get(first)?.writes.has(write))
    if (isOneWrite) this.#world.count('two values with one version')
    else oracle.breach(`${name} holds other bytes for ${what} than an earlier copy`)
  }

  /** Whether no link has been broken and no node wrongly suspected so far, and the nodes have their default limits. */
  get #areLinksIntact(): boolean {
    const { oracle, plan } = this.#world
    return oracle.isStrict && oracle.healedAt < 0 && plan.limits === undefined
  }

  #fill(collection: Collection): RedisCommand[] {
    return Array.from({ length: paddedMembers }, (_, number) => this.#padded(collection, number, 0))
  }

  #change(collection: Collection): RedisCommand[] {
    const random = this.#random
    const number = integerBetween(random, [0, paddedMembers - 1])
    const kind = random()
    if (kind < 0.03) return this.#fill(collection)
    if (kind < 0.1) return [['PEXPIRE', ttlMs]]
    if (kind < 0.3) return []
    if (kind < 0.5) return [this.#padded(collection, number, integerBetween(random, [0, 9]))]
    // Removing an earlier write's member keeps the value's size, so that the store is changed in place.
    const old = this.#acknowledged.get(collection)?.shift()
    const removal: RedisCommand[] = old === undefined ? [] : [[collection.type === 'hash' ? 'HDEL' : 'ZREM', old]]
    return kind < 0.8 ? removal : [...removal, this.#padded(collection, number, 0)]
  }

  /** Returns a command that changes the value of a padded field, or moves a padded member. */
  #padded({ type, padBytes }: Collection, number: number, extraBytes: number): RedisCommand {
    const text = String(integerBetween(this.#random, [0, 999]))
    if (type === 'zset') return ['ZADD', text, `pad-${number}`.padEnd(padBytes, '.')]
    return ['HSET', `pad-${number}`, text.padEnd(padBytes + extraBytes, '.')]
  }

  #write(collection: Collection, commands: readonly RedisCommand[]): void {
    const number = this.#writes.size
    const member = `write-${String(number).padStart(5, '0')}`
    const score = String(integerBetween(this.#random, [0, 999]))
    const own: RedisCommand = collection.type === 'hash' ? ['HINCRBY', member, '1'] : ['ZADD', score, member]
    const program = this.#call(collection, [own, ...commands], true, ({ type }) => {
      if (type === 'hit' || type === 'replaced') this.#acknowledged.get(collection)?.push(member)
    })
    this.#writes.set(nameOf(program), number)
  }

  #read(collection: Collection): void {
    const { oracle } = this.#world
    const members = this.#acknowledged.get(collection) as string[]
    const member = members.at(-1)
    if (member === undefined) return
    this.#call(collection, [[collection.type === 'hash' ? 'HGET' : 'ZRANK', member]], false, (ending) => {
      if (ending.type !== 'hit' || this.#mayBeLost || !oracle.isStrict || !members.includes(member)) return
      this.#world.count('read of a collection')
      const [reply] = decodeResult(ending.value)
      if (reply === null || reply instanceof Error) oracle.breach(`${collection.name} lacks ${member}: ${reply}`)
    })
  }

  /** Sends an operation through a random client, and returns its program. */
  #call(
    { name }: Collection,
    commands: RedisCommand[],
    isWrite: boolean,
    end: (ending: Ending, isHedged?: boolean) => void,
  ): Uint8Array {
    const command = operationOf({ cache: collectionsCache, key: Buffer.from(name) }, commands, isWrite)
    oneOf(this.#random, this.#world.clients).call(name, command, end)
    return command.operation as Uint8Array
  }
}

function fingerprintOf(bytes: Uint8Array): string {
  return `${bytes.length} ${hash32Range({ bytes, from: 0, to: bytes.length }, 1)}`
}
