/**
 * Sends Redis writes that must take effect exactly once, and audits their keys afterwards. All clients write the same
 * key at once. A write that got an error or no reply may have taken effect once or not at all. The keys change every few
 * rounds, so that such a write excuses little.
 */
import type { Findings } from '#chaos/soak/findings.ts'
import type { Activity } from '#chaos/soak/pacer.ts'
import { withoutErrors } from '#chaos/soak/redis-cache.ts'
import type { Send } from '#chaos/soak/redis-client.ts'
import { type Command, itemsOf } from '#support/resp-connection.ts'

interface Write {
  /** Identifies the write. All ids have the same length. */
  readonly id: string
  /** The result of the write's first command, or undefined if its outcome is unknown. */
  readonly result: string | undefined
}

interface Kind {
  readonly roundsPerKey: number
  commandsOf(key: string, id: string): Command[]
  /** Returns the command that reads the key's value. Default: `GET`. */
  readOf?(key: string): Command
  /** Returns whether the writes of a key explain its value and its TTL. */
  isExplained(writes: readonly Write[], value: string, ttl: string): boolean
}

const idLength = 8
/** Makes a collection so large that nodes replicate its changes as patches, and keep an index of it. */
const padding = '.'.repeat(17_000)

const kinds: Record<string, Kind> = {
  INCR: { roundsPerKey: 20, commandsOf: (key) => [['INCR', key]], isExplained: isCounted },
  'MULTI with INCR and EXPIRE': {
    roundsPerKey: 20,
    commandsOf: (key) => [['MULTI'], ['INCR', key], ['EXPIRE', key, '3600'], ['EXEC']],
    isExplained: (writes, value, ttl) => isCounted(writes, value) && (value === '' || /^:[1-9]/.test(ttl)),
  },
  EVAL: {
    roundsPerKey: 20,
    commandsOf: (key) => [['EVAL', "return redis.call('INCR', KEYS[1])", '1', key]],
    isExplained: isCounted,
  },
  'HINCRBY in a large hash': {
    roundsPerKey: 200,
    commandsOf: (key, id) => [
      ['MULTI'],
      ['HINCRBY', key, 'count', '1'],
      ['HSETNX', key, 'padding', padding],
      ['HSET', key, id, id],
      ['EXEC'],
    ],
    readOf: (key) => ['HGET', key, 'count'],
    isExplained: isCounted,
  },
  'ZINCRBY in a large sorted set': {
    roundsPerKey: 200,
    commandsOf(key) {
      const script = `redis.call('ZADD', KEYS[1], 300, ARGV[1]) return 0 + redis.call('ZINCRBY', KEYS[1], 1, 'count')`
      return [['EVAL', script, '1', key, padding]]
    },
    readOf: (key) => ['ZSCORE', key, 'count'],
    isExplained: isCounted,
  },
  APPEND: {
    roundsPerKey: 20,
    commandsOf: (key, id) => [['APPEND', key, id]],
    isExplained(writes, value) {
      const places = writes.map(({ id }) => value.indexOf(id))
      const isOnceEach = value.length === idLength * places.filter((place) => place >= 0).length
      const isPlaced = ({ result }: Write, at: number): boolean =>
        result === undefined || (places[at] !== -1 && result === `:${(places[at] as number) + idLength}`)
      return isOnceEach && writes.every(isPlaced)
    },
  },
  'SET NX': {
    roundsPerKey: 1,
    commandsOf: (key, id) => [['SET', key, id, 'NX']],
    isExplained: (writes, value) =>
      (value === '' ? writes.every(({ result }) => result === undefined) : writes.some(({ id }) => id === value)) &&
      writes.every(({ id, result }) => result === undefined || result === (id === value ? '+OK' : 'null$')),
  },
}

/** Returns whether all acknowledged increments got different counts, and the counter has each of them once. */
function isCounted(writes: readonly Write[], value: string): boolean {
  const counts = writes.flatMap(({ result }) => (result === undefined ? [] : Number(/^:(\d+)$/.exec(result)?.[1])))
  const isInRange = counts.every((count) => count >= 1 && count <= Number(value))
  return isInRange && new Set(counts).size === counts.length && Number(value) <= writes.length
}

export class RedisLedger {
  readonly #clients: readonly Send[]
  readonly #findings: Findings
  readonly #keys = new Map<string, { readonly kind: Kind; readonly writes: Write[] }>()
  #lastId = 0

  constructor(clients: readonly Send[], findings: Findings) {
    this.#clients = clients
    this.#findings = findings
  }

  /** Returns one activity for each kind of write, with the given number of writes per second. */
  activities(perSecond: number): Activity[] {
    return Object.entries(kinds).map(([name, kind]) => {
      let rounds = 0
      const run = (): Promise<unknown> => {
        const key = `${name}:${Math.floor(rounds++ / kind.roundsPerKey)}`
        return Promise.all(this.#clients.map((send) => this.#write(send, kind, key)))
      }
      return { name, perSecond, batch: this.#clients.length, run }
    })
  }

  /** Reads every key, and describes those that its writes do not explain. No write may be in flight. */
  async audit(): Promise<string[]> {
    const [send] = this.#clients as [Send]
    const reads = [...this.#keys].flatMap(([key, { kind }]) => [kind.readOf?.(key) ?? ['GET', key], ['TTL', key]])
    const replies = await send(reads)
    return [...this.#keys].flatMap(([key, { kind, writes }], at) => {
      const [value = '', ttl = ''] = replies.slice(2 * at, 2 * at + 2).map(String)
      if (kind.isExplained(writes, value === 'null$' ? '' : value.slice(1), ttl)) return []
      return `${key} is ${value} with the TTL ${ttl} after ${writes.map(({ id, result }) => `${id}${result ?? '?'}`)}`
    })
  }

  async #write(send: Send, kind: Kind, key: string): Promise<void> {
    const id = `${++this.#lastId};`.padStart(idLength, '#')
    const record = this.#keys.get(key) ?? { kind, writes: [] }
    this.#keys.set(key, record)
    let result: string | undefined
    try {
      const reply = withoutErrors(await send(kind.commandsOf(key, id))).at(-1)
      result = String(itemsOf(reply)[0] ?? reply)
    } catch (error) {
      this.#findings.addFailure(`a write of ${key}`, error)
    }
    record.writes.push({ id, result })
  }
}
