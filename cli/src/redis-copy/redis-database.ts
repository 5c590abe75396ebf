/** One database of a Redis server, or of all primaries of a cluster. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { endpointText, type RedisAddress, type RedisEndpoint } from './redis-address.ts'
import { RedisConnection, type RedisLibrary, type RedisTimeouts } from './redis-connection.ts'

const slotCount = 16_384
const pageKeys = 1_000

interface SlotRange extends RedisEndpoint {
  readonly first: number
  readonly last: number
}

export class RedisDatabase {
  readonly primaries: RedisConnection[] = []
  readonly #library: RedisLibrary
  readonly #address: RedisAddress
  /** The connection to the address in the URL. */
  readonly #seed: RedisConnection
  /** The slots of a cluster, and the primary of each. Both are empty for a single server. */
  #ranges: readonly SlotRange[] = []
  readonly #owners: RedisConnection[] = []

  /** Connects to the database, passes it to `use`, and closes it afterwards. */
  static async with<T>(
    address: RedisAddress,
    timeouts: RedisTimeouts,
    use: (database: RedisDatabase) => Promise<T>,
  ): Promise<T> {
    const library = await import('../redis-client.ts')
    const seed = await RedisConnection.open(library, address, timeouts)
    const database = new RedisDatabase(library, address, seed)
    try {
      if (seed.facts.get('mode') === 'cluster') await database.#findPrimaries(timeouts)
      else database.primaries.push(seed)
      return await use(database)
    } finally {
      for (const connection of [seed, ...database.primaries]) connection.close()
    }
  }

  private constructor(library: RedisLibrary, address: RedisAddress, seed: RedisConnection) {
    this.#library = library
    this.#address = address
    this.#seed = seed
  }

  /** Whether the URL names a replica outside a cluster, whose keys lag behind those of its primary. */
  get isReplica(): boolean {
    return this.primaries.some(({ facts }) => facts.get('role') === 'replica')
  }

  primaryOf(name: Buffer): RedisConnection {
    return this.#owners.length === 0 ? this.#seed : (this.#owners[this.#library.calculateSlot(name)] as RedisConnection)
  }

  async size(): Promise<number> {
    const sizes = await Promise.all(this.primaries.map((primary) => primary.send<number>(['DBSIZE'])))
    return sizes.reduce((sum, size) => sum + size, 0)
  }

  /** Yields the name of every key that exists throughout, some of them perhaps twice. */
  async *scan(): AsyncGenerator<Buffer[]> {
    for (const primary of this.primaries) {
      let cursor = '0'
      do {
        const [next, names] = await primary.send<[Buffer, Buffer[]]>(['SCAN', cursor, 'COUNT', String(pageKeys)])
        cursor = String(next)
        yield names
      } while (cursor !== '0')
    }
    if (this.#owners.length > 0) await Promise.all(this.primaries.map((primary) => this.#checkSlots(primary)))
  }

  /** Returns the number of keys that the primaries have evicted since their start, or NaN if one does not say. */
  async evictions(): Promise<number> {
    const infos = await Promise.all(this.primaries.map((primary) => primary.trySend<Buffer>(['INFO', 'stats'])))
    return infos.reduce((sum, info) => sum + Number(/^evicted_keys:(\d+)/m.exec(String(info))?.[1]), 0)
  }

  async #findPrimaries(timeouts: RedisTimeouts): Promise<void> {
    this.#ranges = await this.#slotsAt(this.#seed)
    const served = this.#ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0)
    if (served !== slotCount) throw unsettled(`the cluster serves only ${served} of its ${slotCount} slots`)
    for (const { first, last, host, port } of this.#ranges) {
      let primary = this.primaries.find(({ name }) => name === endpointText({ host, port }))
      if (primary === undefined) {
        primary = await RedisConnection.open(this.#library, { ...this.#address, host, port }, timeouts)
        this.primaries.push(primary)
      }
      for (let slot = first; slot <= last; slot++) this.#owners[slot] = primary
    }
  }

  async #slotsAt(connection: RedisConnection): Promise<SlotRange[]> {
    const rows = await connection.send<[number, number, [Buffer | null, number]][]>(['CLUSTER', 'SLOTS'])
    // A node that does not know its own address is at the host through which the client has reached the cluster.
    const hostOf = (host: Buffer | null) => String(host ?? '') || this.#address.host
    return rows
      .map(([first, last, [host, port]]) => ({ first, last, host: hostOf(host), port }))
      .sort((a, b) => a.first - b.first)
  }

  /** Throws if slots have moved or are moving, because a scan misses a key that moves to a primary it has passed. */
  async #checkSlots(primary: RedisConnection): Promise<void> {
    const isMoving = /\[\d+-[<>]-/.test(String(await primary.send(['CLUSTER', 'NODES'])))
    if (isMoving || JSON.stringify(await this.#slotsAt(primary)) !== JSON.stringify(this.#ranges))
      throw unsettled('the cluster has moved slots between its nodes, so keys may be missing')
  }
}

function unsettled(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_INCOMPLETE', {
    detail,
    advice: 'Run the command again when the cluster is stable.',
  })
}
