/**
 * Validates membership messages from peers. A valid message is rebuilt field by field, so unknown properties such as
 * `__proto__` are dropped. If any field is invalid, the whole message is rejected and has no effect. Only an
 * unreadable `version` is left out instead, so that its sender gets the explanation of version-floor.ts.
 */
import { type Member, type Status, statuses } from '@ringhold/sdk/internal/membership'
import { isErrorCode, isFleetId } from '@ringhold/sdk/internal/protocol'
import { maxWeight } from '@ringhold/sdk/ring'
import {
  accusersMax,
  type BrokenLink,
  fleetBytesMax,
  fleetIdsMax,
  type GossipEnvelope,
  type Heartbeat,
  jsonBytes,
  type LinkFailure,
  linkFailures,
  type MemberUpdate,
  memberBytes,
  messageBytesMax,
  missingWritesMax,
  type PeerMessage,
  type ProbeOutcome,
  recordBytesMax,
  type Seniority,
  type Side,
} from './message.ts'

const nameCharsMax = 255
const urlCharsMax = 255
const otherCharsMax = 128
const detailCharsMax = 1_000
/** The maximum length of an array in a message. No message within `messageBytesMax` has more records or heartbeats. */
const rowsMax = 1_024
/**
 * The highest accepted incarnation. It is far above what restarts and refutations reach, and far enough below 2^53 that
 * incrementing it stays exact.
 */
const incarnationMax = 2 ** 40
const deadlineMsMax = 60_000
const ageMsMax = 2 ** 40

const outcomes: readonly ProbeOutcome[] = ['reply', 'refused', 'silent', 'unknown']

type Plain = Record<string, unknown>

/**
 * Returns a validated copy of the message in `body`, or undefined if it is malformed. `sender` is a valid record that
 * the message probably repeats as its sender's, which then needs no validation.
 */
export function parsePeerMessage(body: unknown, sender?: Member): PeerMessage | undefined {
  try {
    return message(plain(body), sender)
  } catch (error) {
    if (error instanceof Malformed) return undefined
    throw error
  }
}

class Malformed extends Error {}

function message(body: Plain, sender: Member | undefined): PeerMessage {
  switch (body.type) {
    case 'gossip':
      return {
        type: 'gossip',
        ...envelope(body, sender),
        ...(body.to !== undefined && { to: text(body.to, nameCharsMax) }),
        ...(body.echoInMs !== undefined && { echoInMs: integer(body.echoInMs, 0, deadlineMsMax) }),
        ...((body.echo === 'prompt' || body.echo === 'delayed') && { echo: body.echo }),
        ...(body.missingWrites !== undefined && { missingWrites: replicaNames(body.missingWrites) }),
        digest: integer(body.digest, 0, 0xffffffff),
        rumours: rows(body.rumours).map(memberUpdate),
        heartbeats: rows(body.heartbeats).map(heartbeat),
        ...(body.page !== undefined && { page: page(plain(body.page)) }),
      }
    case 'probe': {
      const { name, peer } = plain(body.target)
      return {
        type: 'probe',
        ...envelope(body, sender),
        target: { name: text(name, nameCharsMax), peer: url(peer) },
        deadlineMs: integer(body.deadlineMs, 1, deadlineMsMax),
        ...(body.isReported === true && { isReported: true }),
        ...(body.afterRefusal === true && { afterRefusal: true }),
      }
    }
    case 'probed': {
      const outcome = outcomes.find((known) => known === body.outcome)
      if (outcome === undefined) throw new Malformed()
      const target = body.target === undefined ? undefined : plain(body.target)
      return {
        type: 'probed',
        ...envelope(body, sender),
        outcome,
        ...(body.seemsRunning === true && { seemsRunning: true }),
        ...(body.wasHeard === true && { wasHeard: true }),
        ...(body.reason !== undefined && { reason: linkFailure(body.reason) }),
        ...(target && { target: { member: member(target.member), heartbeat: count(target.heartbeat) } }),
      }
    }
    case 'refusal':
      if (!isErrorCode(body.code)) throw new Malformed()
      return {
        type: 'refusal',
        code: body.code,
        detail: text(body.detail, detailCharsMax),
        ...(body.isUnready === true && { isUnready: true }),
      }
    default:
      throw new Malformed()
  }
}

function envelope(body: Plain, sender: Member | undefined): GossipEnvelope {
  const fleet = text(body.fleet, fleetBytesMax)
  if (jsonBytes(fleet) > fleetBytesMax) throw new Malformed()
  return {
    fleet,
    copies: integer(body.copies, 1, 100),
    ...(body.grouping !== undefined && { grouping: integer(body.grouping, 0, 0xffffffff) }),
    ...(body.fleetIds !== undefined && { fleetIds: fleetIds(body.fleetIds) }),
    ...(isVersion(body.version) && { version: body.version }),
    from: sender !== undefined && isRecordOf(plain(body.from), sender) ? sender : member(body.from),
    heartbeat: count(body.heartbeat),
    ...(body.keptOutBy !== undefined && { keptOutBy: brokenLink(plain(body.keptOutBy)) }),
    ...(body.readyTurn !== undefined && { readyTurn: text(body.readyTurn, nameCharsMax) }),
    ...(body.founderId !== undefined && { founderId: text(body.founderId, otherCharsMax) }),
    ...(body.lacksCopies === true && { lacksCopies: true }),
    ...(body.side !== undefined && { side: side(plain(body.side)) }),
    ...(body.askedBy !== undefined && { askedBy: text(body.askedBy, nameCharsMax) }),
    ...(body.rival !== undefined && { rival: seniority(plain(body.rival)) }),
    ...(body.seniority !== undefined && { seniority: seniority(plain(body.seniority)) }),
    ...(body.padding !== undefined && { padding: text(body.padding, messageBytesMax) }),
  }
}

function isVersion(value: unknown): value is string {
  return typeof value === 'string' && value.length <= otherCharsMax && /^\d+\.\d+\.\d+([-+][\w.+-]+)?$/.test(value)
}

function side({ size, name, instance, met }: Plain): Side {
  return {
    size: count(size),
    name: text(name, nameCharsMax),
    instance: text(instance, otherCharsMax),
    ...(met !== undefined && { met: { apartMs: count(plain(met).apartMs), ageMs: count(plain(met).ageMs) } }),
  }
}

function brokenLink(link: Plain): BrokenLink {
  const [from, to] = [text(link.from, nameCharsMax), text(link.to, nameCharsMax)]
  return {
    from,
    to,
    url: url(link.url),
    reason: linkFailure(link.reason),
    ...(link.readyOffRingMs !== undefined && { readyOffRingMs: count(link.readyOffRingMs) }),
  }
}

/** Reads an unknown reason as 'silent', so that a later version can add reasons. */
function linkFailure(value: unknown): LinkFailure {
  const reason = text(value, otherCharsMax)
  return linkFailures.find((known) => known === reason) ?? 'silent'
}

function seniority({ member: record, against, hadPeers, uptimeMs }: Plain): Seniority {
  if (typeof hadPeers !== 'boolean') throw new Malformed()
  return { member: member(record), against: text(against, otherCharsMax), hadPeers, uptimeMs: count(uptimeMs) }
}

function fleetIds(value: unknown): string[] {
  const list = rows(value)
  if (list.length > fleetIdsMax || !list.every(isFleetId)) throw new Malformed()
  return [...list]
}

function replicaNames(value: unknown): string[] {
  const list = rows(value)
  if (list.length > missingWritesMax) throw new Malformed()
  return list.map((name) => text(name, nameCharsMax))
}

function isRecordOf({ name, urls, incarnation, status, zone, weight, instance }: Plain, known: Member): boolean {
  const { client, peer } = plain(urls)
  const isSameProcess = name === known.name && instance === known.instance && incarnation === known.incarnation
  const isSamePlace = client === known.urls.client && peer === known.urls.peer && zone === known.zone
  return isSameProcess && isSamePlace && status === known.status && weight === known.weight
}

function member(value: unknown): Member {
  const record = plain(value)
  const urls = plain(record.urls)
  const checked: Member = {
    name: text(record.name, nameCharsMax),
    urls: { client: url(urls.client), peer: url(urls.peer) },
    incarnation: integer(record.incarnation, 1, incarnationMax),
    status: status(record.status),
    zone: text(record.zone, otherCharsMax, 0),
    weight: integer(record.weight, 1, maxWeight),
    instance: text(record.instance, otherCharsMax),
  }
  if (memberBytes(checked) > recordBytesMax) throw new Malformed()
  return checked
}

function memberUpdate(value: unknown): MemberUpdate {
  const { member: record, accusers, ageMs, isWrittenOff } = plain(value)
  return {
    member: member(record),
    ...(accusers !== undefined && { accusers: names(accusers) }),
    ...(ageMs !== undefined && { ageMs: integer(ageMs, 0, ageMsMax) }),
    ...(isWrittenOff === true && { isWrittenOff }),
  }
}

function heartbeat(value: unknown): Heartbeat {
  const row = rows(value)
  if (row.length !== 3) throw new Malformed()
  return [text(row[0], nameCharsMax), integer(row[1], 1, incarnationMax), count(row[2])]
}

function page({ after }: Plain): { after?: string } {
  return after === undefined ? {} : { after: text(after, nameCharsMax, 0) }
}

function names(value: unknown): string[] {
  const list = rows(value)
  if (list.length > accusersMax) throw new Malformed()
  return list.map((name) => text(name, nameCharsMax))
}

function status(value: unknown): Status {
  const known = statuses.find((status) => status === value)
  if (known === undefined) throw new Malformed()
  return known
}

/**
 * Validates an advertised node URL: a scheme, a host and an optional port and path, without credentials, query,
 * fragment or trailing slash.
 */
function url(value: unknown): string {
  const address = text(value, urlCharsMax)
  if (!/^https?:\/\/[^\s?#@\\]*[^\s?#@\\/]$/.test(address) || !URL.canParse(address)) throw new Malformed()
  return address
}

function text(value: unknown, charsMax: number, charsMin = 1): string {
  if (typeof value !== 'string' || value.length > charsMax || value.length < charsMin) throw new Malformed()
  return value
}

function integer(value: unknown, min: number, max: number): number {
  if (typeof value !== 'number' || !Number.isInteger(value) || value < min || value > max) throw new Malformed()
  return value
}

function count(value: unknown): number {
  return integer(value, 0, Number.MAX_SAFE_INTEGER)
}

function rows(value: unknown): readonly unknown[] {
  if (!Array.isArray(value) || value.length > rowsMax) throw new Malformed()
  return value
}

function plain(value: unknown): Plain {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Malformed()
  return value as Plain
}
