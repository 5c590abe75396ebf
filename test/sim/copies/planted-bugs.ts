/** Bugs that the simulator must catch, each as a replacement in the compiled text of one module. */
import { overflowingPartition } from './kept-plans.ts'
import { tinyFrom } from './plan.ts'
import type { Plant } from './plant-hook.ts'

export interface PlantedBug extends Plant {
  /** What the fleet does then. */
  readonly name: string
  /** The seed that is tried first, or the name of a kept plan: one that caught it. */
  readonly seed?: number | string
}

const replication = '/replication/'

export const plantedBugs: readonly PlantedBug[] = [
  {
    name: 'writes are acknowledged before they are replicated',
    seed: 2,
    file: '/replication/commands/writes.js',
    find: 'write.done = done;',
    replace: 'return this.#executed({ ...this.#apply(write), copies: 1 + write.waits });',
  },
  {
    name: 'a token is served before its claim is answered',
    seed: 2,
    file: `${replication}ownership/claims.js`,
    find: "for (const token of all)\n            this.#ownership.set(token, 'claiming');",
    replace: "for (const token of all) this.#ownership.set(token, 'held');",
  },
  {
    name: 'a claim is answered under any ring',
    seed: 27,
    file: `${replication}ownership/handoff.js`,
    find: 'if (claim.ring !== core.ring.checksum) {',
    replace: 'if (false) {',
  },
  {
    name: 'a release does not wait for the writes in flight',
    seed: 15,
    file: `${replication}ownership/ownership.js`,
    find: 'if (busy.size === 0)',
    replace: 'if (true)',
  },
  {
    name: 'tombstones are left behind when entries move',
    seed: 6,
    file: '/replication/rebalance/copy-applier.js',
    find: 'const place = this.placeOf(copy);',
    replace: "const place = this.placeOf(copy); if (copy.type === 'tombstone') continue;",
  },
  {
    name: 'the own copy is trusted while its token syncs',
    seed: 14,
    file: '/replication/commands/routing.js',
    find: 'if (pending.isFetched || sync.isSettled(pending.token))',
    replace: 'if (true)',
  },
  {
    name: 'a number is counted up from the own copy while its token syncs',
    seed: 57,
    file: '/replication/commands/routing.js',
    find: 'if (pending.isFetched ||',
    replace: "if (pending.isFetched || pending.command.type === 'increment' ||",
  },
  {
    name: 'what a new coordinator misses is asked of nobody',
    seed: 6,
    file: '/replication/rebalance/sync.js',
    find: 'const sources = [...(held.get(token) ?? []), ...older];',
    replace: 'const sources = [];',
  },
  {
    name: 'replicas are not told what was evicted, and never hear of it',
    seed: 2,
    file: '/replication/rebalance/evictions.js',
    find: 'if (outbox.keyVersions.length < waitingMax)',
    replace: 'if (false)',
  },
  {
    name: 'versions follow the wall clock of the node alone',
    seed: 3,
    file: '/store/hybrid-clock.js',
    find: 'if (version > this.#last && version <= acceptedMax)',
    replace: 'if (false)',
  },
  {
    name: 'a lower version replaces a higher one',
    seed: 1,
    file: '/store/writer.js',
    find: "when === 'above' && present !== 0 && this.#head.version >= draft.version",
    replace: 'false',
  },
  {
    name: 'the time to live begins anew with each copy',
    seed: 2,
    file: '/replication/record.js',
    find: 'expiresAt: ttlMs === undefined ? undefined : now + ttlMs',
    replace: 'expiresAt: ttlMs === undefined ? undefined : now + Math.max(ttlMs, 20_000)',
  },
  {
    name: 'strays are dropped before their owners have them',
    file: '/replication/anti-entropy/strays.js',
    find: 'this.#compare(0);',
    replace: 'this.#dropEqual();',
  },
  {
    name: 'strays are kept',
    seed: 1,
    file: '/replication/anti-entropy/strays.js',
    find: 'if (this.#underWay !== undefined || this.#core.now < this.#dueAt)',
    replace: 'if (true)',
  },
  {
    name: 'owners are never compared',
    seed: 1,
    file: '/replication/anti-entropy/repair.js',
    find: 'if (comparison.isUnderWay || comparison.dueAt > now)',
    replace: 'if (true)',
  },
  {
    name: 'deletes leave no tombstone with their coordinator',
    seed: 1,
    file: '/replication/commands/writes.js',
    find: 'const applied = store.apply(place, tombstone, now);',
    replace: "const applied = store.remove(place, now) ? 'applied' : 'stale';",
  },
  {
    name: 'conditional writes do not wait for writes in flight',
    seed: 9,
    file: '/replication/commands/writes.js',
    find: 'return this.#queues.has(slot) || (isOrdered && this.#inFlight[slot] > 0);',
    replace: 'return false;',
  },
  {
    name: 'who coordinates in the stead of another never calls it back',
    seed: 49,
    file: `${replication}ownership/reclaims.js`,
    find: 'if (now < this.#dueAt)',
    replace: 'if (true)',
  },
  {
    name: 'a node that stood still answers at once',
    seed: 1,
    file: '/membership/fence.js',
    find: 'return this.#wokeAt !== undefined || now - this.#tickedAt > this.#afterMs;',
    replace: 'return false;',
  },
  {
    name: 'a node refutes without a higher incarnation',
    seed: 6,
    file: '/membership/own-record.js',
    find: 'this.become({ incarnation });',
    replace: 'void incarnation;',
  },
  {
    name: 'the dead are never called on again',
    seed: 64,
    file: '/membership/reconnector.js',
    find: 'if (awake - visitedAt >= settings.revisitMs)',
    replace: 'if (false)',
  },
  {
    name: 'the key of an eviction is kept where it was read',
    seed: 104,
    file: '/replication/rebalance/evictions.js',
    find: 'key: new Uint8Array(key), version',
    replace: 'key, version',
  },
  {
    name: 'a write that comes again is executed again',
    seed: 19,
    file: '/replication/commands/execution.js',
    find: 'const known = number === 0 ? undefined : this.#retries.known(number, command);',
    replace: 'const known = undefined;',
  },
  {
    name: 'replicas do not learn which write they have a copy of',
    seed: 238,
    file: '/replication/engine.js',
    find: 'if (isNew)',
    replace: 'if (false)',
  },
  {
    name: 'who claims tokens does not learn what was executed on them',
    seed: 125,
    file: `${replication}ownership/claims.js`,
    find: 'this.#core.outcomes.learn(reply.outcomes ?? []);',
    replace: 'void 0;',
  },
  {
    name: 'entries lose their tags on their way to others',
    seed: 4,
    file: '/replication/record.js',
    find: 'now + ttlMs, tags',
    replace: 'now + ttlMs',
  },
  {
    name: 'who claims tokens does not learn which numbers were counted up',
    seed: 125,
    file: '/replication/dedup/dedup-table.js',
    find: "if (sequence === 0 || type === 'under way')",
    replace: "if (sequence === 0 || type === 'under way' || this.#answers.has(number))",
  },
  {
    name: 'a write that was passed on is new to whoever executes it again',
    seed: 'a coordinator executes the commands that it receives, but all its replies are lost',
    file: '/replication/commands/routing.js',
    find: 'pending.command.reserved ||= pending.reserved;',
    replace: '',
  },
  {
    name: 'a write is begun after its deadline',
    seed: 232,
    file: '/replication/engine.js',
    find: 'command.dueAt <= moment.now',
    replace: 'false',
  },
  {
    name: 'a lease outlives a delete of its key',
    seed: 3,
    file: '/replication/context.js',
    find: 'this.leases.changed(place);',
    replace: '',
  },
  {
    name: 'a take does not wait for another one in flight',
    seed: 3,
    file: '/replication/commands/writes.js',
    find: '|| isAgain || isDerived(command);',
    replace: "|| isAgain || (isDerived(command) && command.type !== 'take');",
  },
  {
    name: 'keys are listed of tokens whose entries are still on their way',
    seed: 55,
    file: '/replication/commands/scan.js',
    find: '!isAtHand(token) ||',
    replace: '',
  },
  {
    name: 'a dropped tombstone raises no version floor',
    seed: overflowingPartition,
    file: '/store/engine.js',
    find: 'if (fields.isCurrent(address) && fields.deadline(address) > this.now)',
    replace: 'if (false)',
  },
  {
    name: 'an entry below the version floor is accepted from a peer',
    seed: tinyFrom + 26,
    file: '/replication/floor-exchange.js',
    find: 'return version < store.floors.floor(place.token, place.cache) &&',
    replace: 'return false &&',
  },
  {
    name: 'a returning node keeps the entries that its source has deleted',
    seed: tinyFrom + 38,
    file: '/replication/rebalance/batch.js',
    find: 'if (checked.size === 0)',
    replace: 'if (true)',
  },
  {
    name: 'a copy that is not complete enforces its version floor',
    seed: tinyFrom + 1,
    file: '/store/version-floors.js',
    find: 'Math.min(this.dropped(token, cache), this.#ceilings[token]) : 0',
    replace: 'this.dropped(token, cache) : 0',
  },
  {
    name: 'a dropped invalidation that a member missed raises no version floor',
    seed: tinyFrom + 38,
    file: '/store/version-floors.js',
    find: 'if (record.isMissed)',
    replace: 'if (false)',
  },
  {
    name: "a node does not adopt its peers' version floors",
    seed: tinyFrom + 4,
    file: '/replication/floor-exchange.js',
    find: 'if (ttlMs > 0)',
    replace: 'if (false)',
  },
  {
    name: 'an invalidation is dropped before its entries are freed',
    seed: tinyFrom + 1,
    file: '/store/invalidations.js',
    find: 'if (entries > 0)',
    replace: 'if (false)',
  },
]

/** clockBugs are for ../suspend.test.ts to catch. */
export const clockBugs: readonly PlantedBug[] = [
  {
    name: 'the time in which a machine slept does not count',
    file: '/runtime/node-clock.js',
    find: 'this.#addedMs += sleptMs;',
    replace: '',
  },
  {
    name: 'a gap between the clocks is no reason to ask the peers',
    file: '/runtime/node-clock.js',
    find: 'if (doubtMs >= gapMsMin)',
    replace: 'if (false)',
  },
]
