/**
 * Checks what the operator is told. While `ringhold wait` would succeed, every acknowledged entry must be on as many
 * nodes as the replication factor. The same must hold for each ring token alone, which finds a fault even if another
 * token keeps the command waiting. docs/internals/faults.md names every exception, under "Settled too early".
 */
import type { Topology } from '@ringhold/sdk/internal/protocol'
import type { Evidence } from '#cli/doctor/diagnosis.js'
import { unreadinessOf } from '#cli/doctor/readiness.js'
import { mergeMembers } from '#cli/fleet/survey.js'
import type { History } from './history.ts'
import { cacheName } from './keys.ts'
import type { SimNode } from './sim-node.ts'
import type { World } from './world.ts'

/** The statistics that `ringhold wait` reads. */
interface Progress {
  readonly tokens: { readonly claiming: number }
  readonly syncingTokens: number
  readonly underReplicatedTokens: number
}

const settled: Progress = { tokens: { claiming: 0 }, syncingTokens: 0, underReplicatedTokens: 0 }
const pollMs = 20
/** A write that did not wait for all its replicas has reached them or become a hint after this time. */
const inFlightMsMax = 1_200
/** Repair skips the entries that are about to expire. */
const expiryMarginMs = 2_000

/** Checks the world at short intervals from now on. */
export function checkSafeToStop(world: World): void {
  const wrong = findMissingCopy(world)
  if (wrong === undefined) world.schedule.after(pollMs, () => checkSafeToStop(world))
  else world.oracle.breach(wrong)
}

function findMissingCopy(world: World): string | undefined {
  const { running, oracle } = world
  const lacking = oracle.histories.filter((history) => lacksCopy(world, history))
  if (lacking.length === 0 || !wouldSucceed(running, () => settled)) return undefined
  const isSettled = wouldSucceed(running, ({ engine }) => engine.status)
  const history = lacking.find((each) => {
    if (isExcused(world, each)) return false
    return isSettled || wouldSucceed(running, (node) => progressOfToken(node, each))
  })
  if (history === undefined) return undefined
  const { key, holders, acknowledged } = history
  const version = acknowledged?.version ?? 0
  const names = [...holders].flatMap(([{ name }, held]) => (held.version >= version ? name : []))
  const owners = running[0]?.ring.owners(key.token) ?? []
  const scope = isSettled ? 'the fleet' : `ring token ${key.token}`
  return `${scope} counts as settled, but ${key.name} at ${version} is on ${names.join(', ')} of ${owners.join(', ')}`
}

/** Returns whether `ringhold wait` would succeed for the number of running nodes, if they reported this progress. */
function wouldSucceed(running: readonly SimNode[], progressOf: (node: SimNode) => Progress): boolean {
  const responding = running.filter(({ condition }) => condition === 'up')
  const views = responding.map(({ name, ring, membership }) => ({
    node: name,
    ring: ring.checksum,
    members: [...membership.view.values()],
  })) as unknown as Topology[]
  const members = mergeMembers(views).map((member) => ({
    ...member,
    view: views.find(({ node }) => node === member.name),
  }))
  const evidence = {
    survey: { members, strangers: [] },
    stats: new Map(responding.map((node) => [node.name, { copies: progressOf(node) }])),
    health: new Map(responding.map((node) => [node.name, { unready: isReady(node) ? undefined : 'unready' }])),
  }
  return unreadinessOf(evidence as unknown as Evidence, running.length) === undefined
}

/** Returns whether a node passes `/readyz`. */
function isReady({ isLeaving, core, localNow }: SimNode): boolean {
  return !isLeaving && core.readiness(localNow) === 'yes' && core.isReplicated
}

/** Returns the part of a node's statistics that belongs to an entry's ring token. */
function progressOfToken(node: SimNode, { key: { token }, holders, acknowledged }: History): Progress {
  const { name, ring, engine, shared } = node
  if (ring.coordinator(token) !== name) return settled
  // A replica with undelivered hints has no permitted tokens.
  const hasHints = ring.owners(token).some((owner) => shared.progress.permittedTokens(owner) === undefined)
  // An entry that only another node holds keeps the ring tokens of that node waiting.
  const isElsewhere = (holders.get(node)?.version ?? 0) < (acknowledged?.version ?? 0)
  return {
    tokens: { claiming: Number(engine.ownershipOf(token) !== 'held') },
    syncingTokens: Number(shared.completeness.isSyncing(token) || isElsewhere),
    underReplicatedTokens: Number(hasHints || shared.progress.lackingReplicas(token) > 0),
  }
}

/** Returns whether a key's latest acknowledged entry still exists, and has too few copies. */
function lacksCopy({ now, plan, running }: World, history: History): boolean {
  if (history.acknowledged === undefined) return false
  const { version } = history.acknowledged
  if (history.issued.get(version)?.type !== 'entry') return false
  if (history.copiesOf(version, now) >= Math.min(plan.copies, running.length)) return false
  return !history.isGone(version, now) && !history.isDeletedAbove(version)
}

/** Returns whether a documented limit explains why an entry lacks a copy. */
function isExcused({ now, plan, running }: World, history: History): boolean {
  const { acknowledged, issued, key, wasEvicted, evictedUpTo } = history
  const { version = 0, copies = 0 } = acknowledged ?? {}
  const isInFlight = now - (issued.get(version)?.at ?? 0) < inFlightMsMax && history.copiesOf(version, now) >= copies
  if (isInFlight || history.isGone(version, now + expiryMarginMs)) return true
  if (wasEvicted && version <= evictedUpTo) return true
  if (plan.limits && running.some(({ engine }) => engine.status.underReplicatedEntries > 0)) return true
  return running.some((node) => declines(node, key.token, version))
}

/** Returns whether a replica declines an entry, for lack of memory or because of its version floor. */
function declines({ name, ring, store }: SimNode, token: number, version: number): boolean {
  if (ring.owners(token).indexOf(name) <= 0) return false
  return !store.admitsReplica(cacheName) || version < store.floors.floor(token)
}
