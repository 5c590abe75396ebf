/**
 * Builds outgoing messages of at most `messageBytesMax` bytes, adding the most useful content first.
 *
 *    gossip   own record │ records for this peer │ broadcasts, least sent first │ heartbeats, newest first │
 *    page     own record │ as many records as fit, sorted by name                                          │
 */
import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import {
  type Gossip,
  type GossipEnvelope,
  type Heartbeat,
  heartbeatBytes,
  jsonBytes,
  type MemberUpdate,
  memberBytes,
  messageBytesMax,
  type Probe,
  updateBytes,
} from './messages/message.ts'
import { retransmitLimit } from './settings.ts'

/** The bytes of each gossip message that are reserved for heartbeats, so that member updates cannot crowd them out. */
const heartbeatBytesMin = 2_048

type OptionalFields = Pick<Gossip, 'rival' | 'to' | 'askedBy' | 'echoInMs' | 'missingWrites'>

export interface Page {
  readonly message: Gossip
  /** The member name after which the next page starts, or undefined if this is the last page. */
  readonly next: string | undefined
}

export class MessageBuilder {
  readonly #core: MembershipCore

  constructor(core: MembershipCore) {
    this.#core = core
  }

  envelope(): GossipEnvelope {
    const { fleet, fleetIds, version, self, lifecycle, heartbeat } = this.#core
    const { name, copies, grouping } = fleet
    return {
      fleet: name,
      copies,
      ...(grouping !== undefined && { grouping }),
      ...(fleetIds.length > 0 && { fleetIds }),
      ...(version !== undefined && { version }),
      from: lifecycle.announced ?? self,
      heartbeat,
      ...this.#conditions(),
    }
  }

  /** Returns the fields of the envelope that a member of a healthy fleet does not send. */
  #conditions(): Partial<GossipEnvelope> | undefined {
    const { keptOutBy, founderId } = this.#core.lifecycle
    const { lacksCopies } = this.#core.writeOffs
    const { readyTurn } = this.#core
    const side = this.#core.sides.announced
    if (!keptOutBy && !readyTurn && !founderId && !lacksCopies && !side) return undefined
    return {
      ...(keptOutBy && { keptOutBy }),
      ...(readyTurn && { readyTurn }),
      ...(founderId && { founderId }),
      ...(lacksCopies && { lacksCopies }),
      ...(side && { side }),
    }
  }

  /** Builds the request that asks another node to probe a member. */
  probe({ name, urls }: Member): Probe {
    const deadlineMs = Math.round(this.#core.deadlineMs)
    return { type: 'probe', ...this.envelope(), target: { name, peer: urls.peer }, deadlineMs }
  }

  /** Builds a gossip message that carries only the given records. */
  bare(rumours: MemberUpdate[] = []): Gossip {
    return this.#message({ rumours, heartbeats: [] })
  }

  /**
   * Builds a regular gossip message for the member `to`. The records of the members in `lead` go before all queued
   * broadcasts.
   */
  gossip(to: string, lead: Iterable<string> = [], fields?: OptionalFields): Gossip {
    const { broadcasts, settings, liveCount, self, contacts } = this.#core
    const extra = contacts.other.isMissingWrites(to) ? { askedBy: self.name, ...fields } : fields
    const draft = new MessageDraft(this.#emptyBytes() + (extra ? jsonBytes(extra) : 0))
    this.#addFalseDeathNotice(draft, to)
    const added = new Set([self.name])
    for (const name of lead) {
      if (added.has(name)) continue
      added.add(name)
      if (!this.#addRecord(draft, name, heartbeatBytesMin)) break
    }
    const limit = retransmitLimit(settings, liveCount)
    if (broadcasts.size > 0) {
      for (const name of broadcasts.next()) {
        if (!added.has(name) && !this.#addRecord(draft, name, heartbeatBytesMin)) break
        broadcasts.sent(name, limit)
      }
    }
    this.#addHeartbeats(draft)
    return extra ? { ...this.#message(draft), ...extra } : this.#message(draft)
  }

  /**
   * Builds one page of a push/pull (full state exchange) request. `send` and `ask` are cursors into the sorted member
   * names. The request carries this node's records after `send`, or none if `send` is undefined. It requests the peer's
   * records after `ask`.
   */
  page(send: string | undefined, ask: string | undefined, to?: string): Page {
    const draft = new MessageDraft(this.#emptyBytes() + pageBytes(ask) + (to ? jsonBytes({ to }) : 0))
    const next = this.#fill(draft, send)
    return { message: { ...this.#message(draft), ...(to && { to }), page: pageAfter(ask) }, next }
  }

  /**
   * Builds one page of a push/pull (full state exchange) response for the member `to`. The page holds the records whose
   * names sort after `wanted`.
   */
  replyPage(to: string, wanted: string | undefined): Gossip {
    const draft = new MessageDraft(this.#emptyBytes() + pageBytes(undefined))
    this.#addFalseDeathNotice(draft, to)
    const next = this.#fill(draft, wanted)
    return { ...this.#message(draft), page: pageAfter(next) }
  }

  /**
   * Fills a page with the records after the given name. Returns the last name added if more records remain, and
   * undefined otherwise.
   */
  #fill(draft: MessageDraft, after: string | undefined): string | undefined {
    const { names } = this.#core.memberList
    if (after === undefined) return undefined
    let last = after
    for (let index = firstAfter(names, after); index < names.length; index++) {
      const name = names[index] as string
      // A response uses the last name in the page as its cursor, so space must be reserved for that name too.
      if (!this.#addRecord(draft, name, pageBytes(name))) return last
      last = name
    }
    return undefined
  }

  #addFalseDeathNotice(draft: MessageDraft, to: string): void {
    const notice = this.#core.falseDeaths.noticeFor(to)
    if (notice) draft.addUpdate(notice, 0)
  }

  #message(draft: Pick<Gossip, 'rumours' | 'heartbeats'>): Gossip {
    return {
      type: 'gossip',
      ...this.envelope(),
      digest: this.#core.memberList.digest,
      rumours: draft.rumours,
      heartbeats: draft.heartbeats,
    }
  }

  #emptyBytes(): number {
    const { fleet, fleetIds, version, self, lifecycle } = this.#core
    const conditions = this.#conditions()
    const groupingBytes = fleet.grouping === undefined ? 0 : jsonBytes({ grouping: fleet.grouping })
    const versionBytes = version === undefined ? 0 : jsonBytes({ version })
    const ownBytes = memberBytes(lifecycle.announced ?? self) + (conditions ? jsonBytes(conditions) : 0)
    return emptyBytes + groupingBytes + versionBytes + jsonBytes({ fleetIds }) + jsonBytes(fleet.name) + ownBytes
  }

  #addRecord(draft: MessageDraft, name: string, reserve: number): boolean {
    const { memberList, suspicions, now } = this.#core
    const { announced } = this.#core.lifecycle
    const member = name === announced?.name ? announced : memberList.get(name)
    if (!member) return true
    if (member.status === 'suspect') {
      const accusers = suspicions.get(name)?.accusers
      return draft.addUpdate(accusers?.length ? { member, accusers: [...accusers] } : { member }, reserve)
    }
    if (!isGone(member.status)) return draft.addUpdate({ member }, reserve)
    const update = { member, ageMs: memberList.goneMs(name, now) ?? 0 }
    return draft.addUpdate(this.#core.writeOffs.has(member) ? { ...update, isWrittenOff: true } : update, reserve)
  }

  #addHeartbeats(draft: MessageDraft): void {
    let remaining = this.#core.settings.heartbeatsPerMessage
    if (remaining <= 0) return
    for (const heartbeat of this.#core.heartbeats.newest()) {
      if (!draft.addHeartbeat(heartbeat) || --remaining === 0) return
    }
  }
}

/** Collects the updates and heartbeats of one outgoing message, and keeps its size within the limit. */
class MessageDraft {
  readonly rumours: MemberUpdate[] = []
  readonly heartbeats: Heartbeat[] = []
  #bytes: number

  constructor(bytes: number) {
    this.#bytes = bytes
  }

  addUpdate(update: MemberUpdate, reserve: number): boolean {
    const bytes = updateBytes(update) + 1
    if (this.#bytes + bytes + reserve > messageBytesMax) return false
    this.#bytes += bytes
    this.rumours.push(update)
    return true
  }

  addHeartbeat(heartbeat: Heartbeat): boolean {
    const bytes = heartbeatBytes(heartbeat) + 1
    if (this.#bytes + bytes > messageBytesMax) return false
    this.#bytes += bytes
    this.heartbeats.push(heartbeat)
    return true
  }
}

/**
 * The size of an empty gossip message with the largest possible numbers, excluding the fleet name and the sender's
 * record.
 */
const emptyBytes = jsonBytes({
  type: 'gossip',
  fleet: 0,
  copies: 100,
  from: 0,
  heartbeat: Number.MAX_SAFE_INTEGER,
  digest: 0xffffffff,
  rumours: [],
  heartbeats: [],
})

function pageAfter(after: string | undefined): NonNullable<Gossip['page']> {
  return after === undefined ? {} : { after }
}

function pageBytes(after: string | undefined): number {
  return ',"page":{"after":}'.length + jsonBytes(after ?? '')
}

/** Returns the index of the first name greater than `after` in a sorted list, by binary search. */
function firstAfter(names: readonly string[], after: string): number {
  let low = 0
  let high = names.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((names[middle] as string) <= after) low = middle + 1
    else high = middle
  }
  return low
}
