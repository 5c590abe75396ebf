/** Sends the same commands to a node and to Redis, and throws at the first reply that differs. */
import { isDeepStrictEqual } from 'node:util'
import { type Command, type Connection, itemsOf, type Reply } from '#support/resp-connection.ts'

/** Parts of error messages that client libraries look for. They belong to an error's class, as its first word does. */
const errorPhrases =
  /unknown command|unknown subcommand|wrong number of arguments|syntax error|hash value is not an? \w+|no such key|not an integer|not a valid float|would overflow|invalid expire time|must be positive|min or max [\w ]+|not compatible|single increment|NaN\)/

/** The replies of these commands describe the server, so only their types are compared. */
const describesServer = /^(INFO|TIME|HELLO|CLIENT ID)\b/

/** The replies of these commands list keys or the members of a set, in any order. */
const isUnordered = /^(KEYS|SMEMBERS|SINTER|SUNION|SDIFF|SPOP|SRANDMEMBER)$/

/** The unit of the reply of each command that reports an expiry. */
const expiryUnitsMs: Readonly<Record<string, number>> = { TTL: 1_000, PTTL: 1, EXPIRETIME: 1_000, PEXPIRETIME: 1 }

export class Comparison {
  readonly #node: Connection
  readonly #redis: Connection
  readonly #startedAt = Date.now()
  /** The commands that wait for EXEC. */
  #queued: Command[] = []

  constructor(node: Connection, redis: Connection) {
    this.#node = node
    this.#redis = redis
  }

  /** Pipelines the commands to both servers, compares the replies, and returns those of Redis. */
  async check(commands: readonly Command[]): Promise<Reply[]> {
    // The DBSIZE of Redis includes expired keys until it removes them, so its live keys are counted instead.
    const forRedis = commands.map((command) => (command.join().toUpperCase() === 'DBSIZE' ? ['KEYS', '*'] : command))
    const [found, wanted] = await Promise.all([this.#node.pipeline(commands), this.#redis.pipeline(forRedis)])
    for (const [at, command] of commands.entries()) {
      if (wanted[at] === '+OK' && nameOf(command) === 'MULTI') this.#queued = []
      if (wanted[at] === '+QUEUED') this.#queued.push(command)
      this.#compare(command, found[at] as Reply, wanted[at] as Reply)
    }
    return wanted
  }

  /** Runs commands as one transaction on Redis alone, and compares the results with those that a node gave earlier. */
  async checkResults(commands: readonly Command[], found: readonly Reply[]): Promise<void> {
    const wanted = await this.#redis.pipeline([['MULTI'], ...commands, ['EXEC']])
    this.#queued = [...commands]
    this.#compare(['EXEC'], { type: '*', items: found }, wanted.at(-1) as Reply)
  }

  /** Follows a scan to its end on both servers, and compares the sets of keys. */
  async checkScan(options: Command): Promise<void> {
    const [found, wanted] = await Promise.all([scan(this.#node, options), scan(this.#redis, options)])
    this.#compare(['KEYS', 'by SCAN', ...options], found, wanted)
  }

  #compare(command: Command, found: Reply, wanted: Reply): void {
    const [results, expected] = [itemsOf(found), itemsOf(wanted)]
    if (nameOf(command) === 'EXEC' && expected.length > 0 && results.length === expected.length) {
      for (const [at, queued] of this.#queued.entries())
        this.#compare(queued, results[at] as Reply, expected[at] as Reply)
      return
    }
    if (isDeepStrictEqual(comparable(command, found), comparable(command, wanted))) return
    if (this.#isSameExpiry(command, found, wanted)) return
    throw new Error(`${brief(command)}: the node replied ${brief(found)}, and Redis ${brief(wanted)}`)
  }

  /**
   * Returns whether two expiry replies differ by no more than the time that the sequence has taken. The servers read
   * the clock at different moments, and a node converts a Unix time to a duration.
   */
  #isSameExpiry(command: Command, found: Reply, wanted: Reply): boolean {
    const unitMs = expiryUnitsMs[nameOf(command)]
    if (unitMs === undefined || !/^:\d+$/.test(`${found}`) || !/^:\d+$/.test(`${wanted}`)) return false
    const [foundMs = 0, wantedMs = 0] = [found, wanted].map((reply) => Number(`${reply}`.slice(1)) * unitMs)
    return Math.abs(foundMs - wantedMs) <= Date.now() - this.#startedAt + unitMs
  }
}

function nameOf([name = '']: Command): string {
  return name.toUpperCase()
}

/** Returns the part of a reply that must be the same on both servers. */
function comparable(command: Command, reply: Reply): unknown {
  if (typeof reply === 'string' && reply.startsWith('-')) return [reply.split(' ')[0], errorPhrases.exec(reply)?.[0]]
  if (reply === '+QUEUED') return reply
  if (describesServer.test(command.join(' ').toUpperCase()))
    return typeof reply === 'string' ? reply[0] : [reply.type, reply.items.map(typeOf)]
  if (nameOf(command) === 'DBSIZE' && typeof reply === 'object') return `:${reply.items.length}`
  if (nameOf(command) === 'COMMAND') return typeOf(reply)
  if (nameOf(command) === 'SCAN') return [typeOf(reply), itemsOf(reply).map(typeOf)]
  if (isUnordered.test(nameOf(command))) return [typeOf(reply), itemsOf(reply).toSorted()]
  if (nameOf(command) === 'SSCAN') return itemsOf(reply).map((part) => [typeOf(part), itemsOf(part).toSorted()])
  return /^(Z|EVAL$)/.test(nameOf(command)) ? withShortScores(reply) : reply
}

/** Redis 7.0 prints a score with 17 digits, and later versions with as few as identify it, as nodes do. */
function withShortScores(reply: Reply): Reply {
  if (typeof reply !== 'string') return { ...reply, items: reply.items.map(withShortScores) }
  return /^[$,]-?(\d+[.e][\d.e+-]+|\d{17,})$/.test(reply) ? reply.charAt(0) + Number(reply.slice(1)) : reply
}

function typeOf(reply: Reply): string {
  return typeof reply === 'string' ? reply.charAt(0) : reply.type
}

/** Returns the distinct keys of a complete scan as one array reply, or the error that ended the scan. */
async function scan(connection: Connection, options: Command): Promise<Reply> {
  const keys = new Set<Reply>()
  let cursor = '0'
  do {
    const reply = await connection.send('SCAN', cursor, ...options)
    if (typeof reply === 'string') return reply
    cursor = `${reply.items[0]}`.slice(1)
    for (const key of itemsOf(reply.items[1])) keys.add(key)
  } while (cursor !== '0')
  return { type: '*', items: [...keys] }
}

function brief(value: unknown): string {
  const text = JSON.stringify(value).replace(/(.)\1{40,}/g, (run, character) => `${character}×${run.length}`)
  return text.slice(0, 500)
}
