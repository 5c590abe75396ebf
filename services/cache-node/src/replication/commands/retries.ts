/**
 * Retries answers the writes that the deduplication table knows, without executing them again.
 *
 * The table cannot say how many nodes hold a write: a replica never learns that, and after a failover the first count
 * is out of date. So the coordinator sends the key's present record to the other owners, and counts their confirmations
 * as it does for a new write. A record that has expired or been evicted since counts as one copy.
 */
import { type CommandView, type Outcome, RingholdError, type Version } from '@ringhold/sdk/protocol'
import type { Core } from '../context.ts'
import { ttlMsLeft } from '../hit-sink.ts'
import { copyOf } from '../record.ts'
import type { Done } from './executed.ts'
import { identityIn } from './hinted-handoff.ts'
import type { Replicas } from './replicas.ts'
import { Write } from './write.ts'

export class Retries {
  readonly #core: Core
  readonly #replicas: Replicas

  constructor({ core, replicas }: { core: Core; replicas: Replicas }) {
    this.#core = core
    this.#replicas = replicas
  }

  /** Throws if a write that is not in the table may have been dropped from it. A lease request is never in it. */
  checkIsNew(command: CommandView): void {
    if (command.type === 'lease' || !this.#core.outcomes.mayBeForgotten(command)) return
    throw this.#unknown('the write is older than the deduplication window, and may have been executed already')
  }

  /** Returns the first outcome of the write with this number in the table, or undefined if it has none. */
  known(number: number, command: CommandView): Outcome | undefined {
    const { outcomes } = this.#core
    const type = outcomes.typeOf(number)
    if (type === 'under way' || type === 'floor') return undefined
    if (command.ack === 'none') return { type: 'accepted' }
    const version = outcomes.versionOf(number)
    const answer = command.type === 'get-and-touch' ? this.#touched(command, version) : outcomes.answerOf(number)
    if (answer !== undefined) return answer
    if (command.type !== 'take' && command.type !== 'get-and-touch') return { type, version, copies: 1 }
    throw this.#unknown(`an earlier attempt has executed the ${command.type}, and its value is no longer available`)
  }

  /** Returns a known outcome with its present number of copies, or undefined if `done` gets it later. */
  confirm(command: CommandView, known: Outcome, done: Done): Outcome | undefined {
    const { store, now, self } = this.#core
    const others = this.#replicas.of(command.token)
    if (others.length === 0 || command.ack !== undefined || !('copies' in known)) return known
    const { token, cache, client, sequence } = command
    const { version = 0 } = known
    const place = { token, cache, key: new Uint8Array(command.key) }
    const change = store.change(place, now)
    if (change === undefined || change.version < version) return known
    const settled = (write: Write, isHeld: boolean): void => {
      if (isHeld) write.copies++
      if (--write.waits === 0) done.succeed({ outcome: { ...known, copies: write.copies }, by: self })
    }
    const write = new Write({ place, change, settled, keySlot: 0, epoch: 0, lent: undefined })
    const answer = command.type === 'set' || command.type === 'delete' ? undefined : known
    write.identity = identityIn(change, { version, identity: { client, sequence, answer } })
    const copy = copyOf(place, change, now, write.identity)
    if (copy === undefined) return known
    for (const other of others) if (this.#replicas.send(other, copy, write)) write.waits++
    return write.waits === 0 ? known : undefined
  }

  /** Returns the reply to a get-and-touch, as long as the entry still has the version that it wrote. */
  #touched(command: CommandView, version: Version): Outcome | undefined {
    const { store, now } = this.#core
    const entry = store.read(command, now)
    if (entry?.version !== version) return undefined
    const { value, contentType, expiresAt } = entry
    return { type: 'hit', value, contentType, version, ttlMs: ttlMsLeft(expiresAt, now) }
  }

  /** Clients of every version know this code, and its `executed` is 'unknown'. */
  #unknown(detail: string): RingholdError {
    return new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: this.#core.self })
  }
}
