/**
 * Copies: one node's part in keeping the entries of a fleet, as a pure state machine over the parts beside it.
 *
 *      execute ─┬─► read                                       one array read says whether this node may
 *               ├─► Writes ─► Replicas ─► peers                replicate, apply, acknowledge
 *               └─► Routing ─► peers, Waiting                  what cannot be done here and now
 *      receive ─► Claims, PeerRequestHandler, the store          what peers ask
 *      settled ─► whoever asked                                what peers answered
 *      viewChanged ─► Claims ─► Sync ─► Repair, Strays         who coordinates what, and moving what goes with it
 *
 * It holds no clock and no sockets: each input says when it happens, and returns what the shell is to do.
 */
import type { View } from '@ringhold/sdk/membership'
import { type ByteCommand, CommandView, type Limits, RingholdError, type Version } from '@ringhold/sdk/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { HybridClock } from '../store/hybrid-clock.ts'
import type { ApplyResult, ReplicatedStore, WriteResult } from '../store/store.ts'
import { rangeOf } from '../store/store.ts'
import { PeerRequestHandler } from './anti-entropy/peer-request-handler.ts'
import { Repair } from './anti-entropy/repair.ts'
import { Strays } from './anti-entropy/strays.ts'
import { CommandCheck } from './commands/command-check.ts'
import type { Counters } from './commands/counters.ts'
import { type Done, type Executed, HIT_IN_SINK } from './commands/executed.ts'
import { Execution } from './commands/execution.ts'
import { Hints } from './commands/hinted-handoff.ts'
import type { PendingCommand } from './commands/pending-command.ts'
import { Replicas } from './commands/replicas.ts'
import { Retries } from './commands/retries.ts'
import { Routing } from './commands/routing.ts'
import { Scan, type ScanPage, type ScanRequest } from './commands/scan.ts'
import { plainMemory, type ValueMemory } from './commands/value-memory.ts'
import { Waiting } from './commands/waiting.ts'
import type { Watches } from './commands/watches.ts'
import { Writes } from './commands/writes.ts'
import { Core } from './context.ts'
import type { OutcomeType } from './dedup/dedup-table.ts'
import type { Effect } from './effect.ts'
import type { HitSink } from './hit-sink.ts'
import { Cuts, type Cutting } from './invalidation/invalidations.ts'
import { Claims } from './ownership/claims.ts'
import type { Origin, Readiness } from './ownership/decide.ts'
import { Failover } from './ownership/failover.ts'
import { Ownership, type TokenState } from './ownership/ownership.ts'
import { type Acceptance, CopyApplier } from './rebalance/copy-applier.ts'
import { Differences } from './rebalance/differences.ts'
import { EvictionNotices } from './rebalance/evictions.ts'
import { FetchedKeys, PullFilter } from './rebalance/pull-filter.ts'
import { Pulls } from './rebalance/pulls.ts'
import { TokenSync } from './rebalance/sync.ts'
import { changeOf } from './record.ts'
import { type CopiesSettings, defaultCopiesSettings } from './settings.ts'
import type { CopiesStatus } from './status.ts'
import { TokenSet } from './token-set.ts'
import type { AskSettled, Copy, Envelope, PeerReply, PeerRequest, TokenDigest } from './wire/messages.ts'

/** Moment is when an input happens: on the monotonic clock, and in milliseconds since 1970 on the wall clock. */
export interface Moment {
  readonly now: number
  readonly wallMs: number
}

export interface CopiesOptions {
  readonly self: string
  readonly fleet: { readonly seed: number; readonly copies: number }
  readonly store: ReplicatedStore
  readonly clock: HybridClock
  readonly limits: Limits
  readonly counters: Counters
  readonly settings?: Partial<CopiesSettings>
  /** A number in [0, 1). */
  readonly random: () => number
  readonly answers: (now: number) => Readiness
  /** Where values lie that wait for replicas. Default: in memory that is left to the garbage collector. */
  readonly memory?: ValueMemory
}

/** ViewChange is what membership told, and the ring that follows from it. */
export interface ViewChange {
  readonly view: View
  readonly ring: Ring
  /** Of this node. */
  readonly incarnation: number
  /** Whether others may have held this node dead until it took this incarnation. Default: true. */
  readonly mayHaveBeenDead?: boolean
}

/** So many copies are worth their messages. */
const gatheredMax = 64

export class Copies {
  readonly #core: Core
  readonly #answers: (now: number) => Readiness
  readonly #check: CommandCheck
  readonly #ownership: Ownership
  readonly #data: DataParts
  readonly #claims: Claims
  readonly #cuts: Cuts
  readonly #hints: Hints
  readonly #replicas: Replicas
  readonly #waiting: Waiting
  readonly #execution: Execution
  readonly #failovers: Failover
  readonly #routing: Routing
  readonly #scan: Scan
  #rolesAreOld = false
  /** Whether the view changed in this input. */
  #isOtherView = false
  /** Copies that commands had left for takeEffects when this input began. */
  #gatheredBefore = 0

  /** `parts` makes what moves and compares entries; only tests give another. */
  constructor(options: CopiesOptions, parts: typeof dataParts = dataParts) {
    const { self, fleet, store, clock, counters, random, answers, limits, memory = plainMemory } = options
    const settings = { ...defaultCopiesSettings, ...options.settings }
    const core = new Core({ self, seed: fleet.seed, store, clock, settings, random })
    const ownership = new Ownership(core)
    const data = parts({ core, ownership })
    const { sync, repair, evictions } = data
    const waiting = new Waiting(core)
    const cuts = new Cuts(core)
    const claims = new Claims({ core, ownership, sync, cuts, answers })
    const hints = new Hints({ core, repair })
    const replicas = new Replicas({ core, hints })
    const resume = (pending: PendingCommand) => this.#routing.resume(pending)
    const writes = new Writes({ core, ownership, replicas, evictions, counters, answers, memory, resume })
    const execution = new Execution({ core, writes, retries: new Retries({ core, replicas }), waiting, counters })
    this.#core = core
    this.#answers = answers
    this.#check = new CommandCheck(limits)
    this.#ownership = ownership
    this.#data = data
    this.#claims = claims
    this.#cuts = cuts
    this.#hints = hints
    this.#replicas = replicas
    this.#waiting = waiting
    this.#execution = execution
    this.#failovers = new Failover(core)
    this.#scan = new Scan({ core, isAtHand: (token) => this.#isAtHand(token) })
    this.#routing = new Routing({
      core,
      ownership,
      claims,
      sync,
      waiting,
      execution,
      cuts,
      failovers: this.#failovers,
      counters,
      answers,
    })
  }

  /** watches are those who want to hear when keys change that this node coordinates. */
  get watches(): Watches {
    return this.#core.watches
  }

  /** ring is the one that commands are routed by. */
  get ring(): Ring {
    return this.#core.ring
  }

  /**
   * execute runs a command. Returns the outcome where it is known at once, HIT_IN_SINK for a hit that went to the sink,
   * or undefined: then `done` is told, once, in a later input. Throws what refuses the command. Take the effects
   * afterwards, of one command or of all of a turn. With a sink, the bytes of the command are good until this returns.
   */
  execute(
    asked: ByteCommand,
    origin: Origin,
    moment: Moment,
    done: Done,
    sink?: HitSink,
  ): Executed | typeof HIT_IN_SINK | undefined {
    this.#begin(moment)
    const command = CommandView.of(asked)
    this.#check.check(command)
    if (command.dueAt <= moment.now || command.caller?.destroyed) throw overdue(this.#core.self)
    if (command.token < 0) command.token = this.#core.ring.tokenOfRange(command)
    const { token } = command
    const isNext = this.#waiting.order.ahead(command, origin) === undefined
    if (isNext && this.#isAtHand(token) && this.#cuts.isKept(command)) {
      const executed = this.#execution.begin(command, done, sink)
      if (executed !== 'must-wait') return executed
    }
    const kept = sink === undefined ? command : command.kept()
    const { dueAt } = command
    return this.#routing.start(newPendingCommand({ command: kept, token, origin, done, dueAt }, this.#core))
  }

  /** scan finds the next keys of a cache in the whole fleet; `done` is called once, perhaps at once. Take the effects afterwards. */
  scan(request: ScanRequest, moment: Moment, done: (page: ScanPage | RingholdError) => void): void {
    this.#begin(moment)
    this.#scan.page(request, done)
  }

  /** cut deletes everything in a cache, or all entries with a tag, on all nodes; `done` is called once. Take the effects afterwards. */
  cut(what: Cutting, moment: Moment, done: (error?: RingholdError) => void): void {
    this.#begin(moment)
    if (this.#answers(moment.now) === 'yes') this.#cuts.cut(what, done)
    else done(new RingholdError('RINGHOLD_NOT_READY', { node: this.#core.self, retryAfterMs: 1_000 }))
  }

  /** receive takes a request of a peer; the answer is among the effects, of this input or of a later one. */
  receive(requestId: number, envelope: Envelope, request: PeerRequest, moment: Moment): Effect[] {
    this.#begin(moment)
    this.#core.hear(envelope.clock)
    // Who claims a token must not be stood in for because it was out of reach a moment ago.
    this.#routing.heard(envelope.from)
    this.#serve(requestId, envelope, request)
    return this.#end()
  }

  /** settled says how a request ended that was an effect. Ids that are not known, or no more, change nothing. */
  settled(id: number, outcome: AskSettled & { envelope?: Envelope }, moment: Moment): Effect[] {
    this.#begin(moment)
    if (outcome.envelope !== undefined) {
      this.#core.hear(outcome.envelope.clock)
      this.#routing.heard(outcome.envelope.from)
      this.#replicas.heard(outcome.envelope.from)
    }
    this.#core.asks.settle(id, outcome, outcome.envelope?.incarnation)
    return this.#end()
  }

  /** isAtRest tells whether nothing is under way: until that changes, restIntervalMs is soon enough for the next tick. */
  get isAtRest(): boolean {
    const { sync, evictions } = this.#data
    const isNothingAsked = this.#core.asks.size === 0 && this.#waiting.size === 0 && this.#hints.size === 0
    const isNothingLeased = this.#core.leases.size === 0
    const isSettled = !this.#rolesAreOld && !this.#ownership.isClaiming && sync.syncingTokens === 0
    return isNothingAsked && isNothingLeased && isSettled && evictions.isQuiet && this.#cuts.isQuiet
  }

  /** tick is to be called every tickIntervalMs, at rest every restIntervalMs. */
  tick(moment: Moment): Effect[] {
    this.#begin(moment)
    this.#core.clock.advance(moment.now, moment.wallMs)
    const { sync, repair, strays, evictions } = this.#data
    for (const part of [this.#core.asks, this.#claims, this.#hints, this.#cuts]) part.tick()
    this.#replicas.flush()
    this.#core.leases.tick(moment.now)
    this.#core.outcomes.tick(moment.now)
    if (this.#rolesAreOld) this.#tellRoles()
    for (const part of [sync, repair, strays, evictions]) part.tick()
    return this.#end()
  }

  /** viewChanged takes what membership told; the ring is computed by the caller. */
  viewChanged({ view, ring, incarnation, mayHaveBeenDead = true }: ViewChange, moment: Moment): Effect[] {
    this.#begin(moment)
    const core = this.#core
    const before = core.ring
    const isOtherRing = ring.checksum !== before.checksum
    const isRefuted = core.incarnation > 0 && incarnation > core.incarnation
    const viewBefore = core.view
    core.view = view
    core.ring = ring
    core.incarnation = incarnation
    this.#isOtherView = true
    core.floors.viewChanged({ view: viewBefore, ring: before }, core.absences.viewChanged())
    this.#cuts.viewChanged()
    this.#replicas.ringChanged()
    this.#failovers.ringChanged()
    if (isRefuted && mayHaveBeenDead) this.#loseAll()
    if (isOtherRing) this.#standDown(before)
    if (isOtherRing || (isRefuted && mayHaveBeenDead)) this.#claims.restart()
    else this.#claims.peersChanged()
    if (isRefuted && !mayHaveBeenDead) this.#claims.claimAgain(this.#held(), 'owners')
    this.#data.sync.ringChanged()
    if (isOtherRing) {
      this.#data.repair.ringChanged()
      this.#tellRoles()
    }
    return this.#end()
  }

  /** woke says that the node stood still: all that it coordinates is claimed anew, and nothing in flight is acknowledged. */
  woke(moment: Moment): Effect[] {
    this.#begin(moment)
    this.#ownership.epoch++
    this.#claims.restart()
    this.#claims.claimAgain(this.#held(), 'owners')
    return this.#end()
  }

  /** dropEverything empties the store: the node was away for so long that it may have missed deletes. */
  dropEverything(moment: Moment): Effect[] {
    this.#begin(moment)
    this.#ownership.epoch++
    this.#hints.clear()
    this.#data.sync.dropped()
    this.#data.repair.dropped()
    this.#loseAll()
    this.#core.store.clear()
    this.#claims.restart()
    return this.#end()
  }

  /** Says whether a member runs a version without version floors. The store keeps more tombstones while one does. */
  setHasPeersWithoutFloors(hasAny: boolean): void {
    this.#core.store.keepMoreTombstones(hasAny)
  }

  /** Whether there are effects to take. */
  get hasEffects(): boolean {
    return this.#core.effects.length > 0 || this.#replicas.gathered > 0
  }

  /** Whether these are only a few copies, which may as well wait for more if their writes are answered. */
  get isGathering(): boolean {
    return this.#core.effects.length === 0 && this.#replicas.gathered < gatheredMax
  }

  /** takeEffects hands over what execute caused. Once a turn is enough: the writes of a turn leave together. */
  takeEffects(): Effect[] {
    this.#replicas.flush()
    return this.#core.takeEffects()
  }

  /** ownershipOf tells what this node is to a token. */
  ownershipOf(token: number): TokenState {
    return this.#ownership.state(token)
  }

  /** status is to be read at once. What takes a look at all tokens is counted only if it is read. */
  get status(): CopiesStatus {
    const { sync, repair, strays } = this.#data
    const entries = () => this.#entries()
    const hints = this.#hints
    return {
      tokens: {
        held: this.#ownership.count('held'),
        claiming: this.#ownership.count('claiming'),
        provisional: this.#ownership.count('provisional'),
      },
      get underReplicatedTokens() {
        return repair.countUnderReplicated(hints.tokens)
      },
      syncingTokens: sync.syncingTokens,
      get strayTokens() {
        return strays.tokens
      },
      entriesLeft: sync.entriesLeft,
      pulledEntries: sync.pulledEntries,
      pulledBytesPerSecond: sync.pulledBytesPerSecond,
      get entries() {
        return entries()
      },
      hints: this.#hints.size,
      waiting: this.#waiting.size,
      repairBytesSent: repair.bytesSent,
      bytesReplicated: this.#replicas.bytesSent,
    }
  }

  /** Whether this node may execute commands on the token now, and has what there is of it. */
  #isAtHand(token: number): boolean {
    return this.#ownership.holds(token) && this.#data.sync.isSettled(token) && this.#answers(this.#core.now) === 'yes'
  }

  #begin({ now, wallMs }: Moment): void {
    this.#core.now = now
    this.#core.wallMs = wallMs
    this.#gatheredBefore = this.#replicas.gathered
  }

  /** Goes on with what can go on now, and hands over the effects of the input. */
  #end(): Effect[] {
    const ownership = this.#ownership
    for (;;) {
      const hasChanged = this.#isOtherView || ownership.changed.size > 0
      if (hasChanged) {
        this.#rolesAreOld = true
        this.#core.leases.keep((token) => ownership.holds(token))
        for (const token of ownership.changed) {
          if (ownership.holds(token)) continue
          this.#core.watches.lost()
          break
        }
      }
      const resumable = this.#waiting.take(this.#isOtherView ? 'everything' : ownership.changed)
      this.#isOtherView = false
      if (hasChanged) ownership.changed.clear()
      if (resumable.length === 0) break
      for (const pending of resumable) this.#routing.resume(pending)
    }
    return this.#replicas.gathered > this.#gatheredBefore ? this.takeEffects() : this.#core.takeEffects()
  }

  #serve(requestId: number, { from, clock }: Envelope, request: PeerRequest): void {
    const reply = (what: PeerReply) => this.#core.answer(requestId, what)
    if (request.type === 'command') this.#command(request, clock, reply)
    else if (request.type === 'claim') this.#claims.handleClaim(request, from, reply)
    else if (request.type === 'cut' || request.type === 'missed-cuts') reply(this.#cuts.serve(request))
    else if (request.type === 'scan') reply(this.#scan.serve(request))
    else if (request.type === 'apply') reply({ type: 'applied', results: this.#apply(request.copies, from) })
    else if (request.type === 'reclaim') {
      this.#failovers.announced(request.tokens, from)
      this.#claims.handleReclaim(request.tokens, from)
      reply({ type: 'noted' })
    } else {
      if (request.type === 'compare') this.#failovers.announced(tokensIn(request.digests), from)
      reply(this.#data.peerRequests.serve(request, from))
    }
  }

  #command(
    { command, failover }: PeerRequest & { type: 'command' },
    sentAt: Version,
    reply: (reply: PeerReply) => void,
  ): void {
    const done: Done = {
      succeed: ({ outcome }) => reply({ type: 'outcome', outcome }),
      fail: (error) => reply({ type: 'refused', error }),
    }
    const { now, wallMs } = this.#core
    try {
      const view = CommandView.of(command)
      if (view.sequence !== 0) view.dueAt = now + view.leftMs - this.#core.clock.agoMs(sentAt, wallMs)
      const executed = this.execute(view, failover ? 'failover' : 'forwarded', { now, wallMs }, done)
      if (executed !== undefined && executed !== HIT_IN_SINK) done.succeed(executed)
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      done.fail(error)
    }
  }

  #apply(copies: readonly Copy[], from: string): ('held' | 'too-large' | 'full')[] {
    const core = this.#core
    let contested: TokenSet | undefined
    const results = copies.map((copy) => {
      const { cache, key, version, identity } = copy
      const place = { token: core.ring.tokenOfBytes(key), cache, key }
      const { token } = place
      core.hear(version)
      // Repair brings it later if it still exists.
      if (core.floors.isTooLate(place, copy)) return 'full'
      const change = changeOf(copy, core.now)
      let type: OutcomeType = 'replaced'
      let applied: ApplyResult | WriteResult
      if (change.type === 'entry') {
        applied = core.store.writeIfNewer(token, rangeOf(place), change, core.now)
        if (applied === 'created') type = applied
      } else {
        type = core.present(place) === undefined ? 'absent' : 'deleted'
        applied = core.store.apply(place, change, core.now)
      }
      if (applied === 'too-large' || applied === 'full') return applied
      // Whoever coordinates the key has found room for the name.
      if (applied === 'caches') return 'full'
      // A hint or a retry may bring a write a second time. Its first outcome stands.
      const isNew = identity !== undefined && (applied !== 'stale' || core.outcomes.find(identity) === 0)
      if (isNew) core.outcomes.note(identity, token, version, type)
      if (applied !== 'stale' && this.#ownership.state(token) === 'held') {
        core.changed(place)
        contested ??= new TokenSet()
        contested.add(token)
      }
      return 'held'
    })
    // Whoever writes what this node coordinates took it for unreachable.
    if (contested !== undefined) this.#claims.handleReclaim(contested, from)
    return results
  }

  #held(): TokenSet {
    return this.#ownership.tokensInState('held', 'provisional')
  }

  /** Who stands in for another and is an owner no more leaves it to the next, who would do so beside it. Who is new does not. */
  #standDown(before: Ring): void {
    const { ring, self } = this.#core
    for (const token of this.#ownership.tokensInState('provisional')) {
      const [, ...others] = ring.owners(token)
      const ownersBefore = before.owners(token)
      if (!ring.owners(token).includes(self) && others.some((other) => ownersBefore.includes(other))) {
        this.#ownership.set(token, 'none')
      }
    }
  }

  #loseAll(): void {
    for (const token of this.#held()) this.#ownership.set(token, 'none')
  }

  /** Eviction is the coordinator's: the store must know what that is. */
  #tellRoles(): void {
    this.#rolesAreOld = false
    const { ring, self, store } = this.#core
    const index = ring.members.findIndex(({ name }) => name === self)
    store.setCoordinatedTokens(
      (token) => this.#ownership.holds(token) || (index >= 0 && ring.coordinatorIndex(token) === index),
    )
  }

  #entries(): CopiesStatus['entries'] {
    const { ring, self, store } = this.#core
    const count = { coordinated: 0, replicas: 0, strays: 0 }
    for (let token = 0; token < tokenCount; token++) {
      const entries = store.digest(token).entries - store.tombstones(token)
      if (entries === 0) continue
      if (this.#ownership.holds(token)) count.coordinated += entries
      else if (ring.owners(token).includes(self)) count.replicas += entries
      else count.strays += entries
    }
    return count
  }
}

/** Its caller has given it up by now, and perhaps written something else since. */
function overdue(node: string): RingholdError {
  return new RingholdError('RINGHOLD_TIMEOUT', { detail: `it came to ${node} too late`, node, executed: 'no' })
}

function tokensIn(digests: readonly TokenDigest[]): number[] {
  return digests.map(({ token }) => token)
}

/** Field by field: what follows a spread is defined by the engine's runtime at each call, which took longer than forwarding. */
function newPendingCommand(
  { command, token, origin, done, dueAt }: Pick<PendingCommand, 'command' | 'token' | 'origin' | 'done' | 'dueAt'>,
  { now, settings }: Pick<Core, 'now' | 'settings'>,
): PendingCommand {
  return {
    command,
    token,
    origin,
    done,
    dueAt: Math.min(dueAt, now + (origin === 'plain' ? settings.plainTimeoutMs : settings.commandTimeoutMs)),
    isAdmitted: false,
    line: undefined,
    rank: 0,
    rankedBy: '',
    firstTriedAt: now,
    isSentBack: false,
    pauseMs: settings.claimRetryMs,
    isFetched: false,
    mayBeDone: false,
    reserved: 0,
    code: 'RINGHOLD_RING_UNSETTLED',
    why: '',
  }
}

/** The components that move and compare entries between nodes. Tests of claims and writes replace them with stubs. */
export interface DataParts {
  readonly sync: Omit<TokenSync, 'onClaimed' | 'pulled' | 'lost'>
  readonly repair: Pick<
    Repair,
    'ringChanged' | 'ownerMissed' | 'dropped' | 'tick' | 'countUnderReplicated' | 'bytesSent'
  >
  readonly strays: Pick<Strays, 'tick' | 'tokens' | 'entries'>
  readonly evictions: Pick<EvictionNotices, 'overwrote' | 'tick' | 'isQuiet'>
  readonly peerRequests: PeerRequestHandler
}

export type PartsFactory = (dependencies: { core: Core; ownership: Ownership }) => DataParts

/** Creates the rebalancing and anti-entropy components of one node. */
export const dataParts: PartsFactory = ({ core, ownership }) => {
  const applier = new CopyApplier(core)
  const differences = new Differences(core)
  const evictions = new EvictionNotices(core, ownership)
  const fetched = new FetchedKeys({ ...core.settings, storeBytes: core.store.stats(core.now).bytesMax })
  const pullFilter = new PullFilter({ core, ownership, differences, evictions, fetched })
  const pulls = new Pulls({
    core,
    ownership,
    applier,
    lacks: (place, keyVersion, pull) => pullFilter.lacks(place, keyVersion, pull),
    accepts: (place, copy, pull) => pullFilter.accepts(place, copy, pull),
  })
  const acceptsFetched: Acceptance = (place, copy) => pullFilter.acceptsFetched(place, copy)
  const sync = new TokenSync({ core, ownership, pulls, applier, fetched, acceptsFetched })
  const repair = new Repair({ core, ownership, sync, pulls, differences })
  sync.onClaimed = (tokens) => repair.claimed(tokens)
  applier.onHigher = (token) => repair.outgrew(token)
  const strays = new Strays({ core, ownership, applier })
  const peerRequests = new PeerRequestHandler({
    core,
    ownership,
    sync,
    pulls,
    repair,
    differences,
    pullFilter,
  })
  return { sync, repair, strays, evictions, peerRequests }
}
