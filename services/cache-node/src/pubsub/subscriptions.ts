/**
 * The subscriptions of one node's clients. A subscription counts from the moment that it is added. Until it is confirmed,
 * it receives only this node's own messages, which its connection holds back so that none precedes the confirmation.
 *
 * Each access token has a share with its own patterns and its own limits. A message costs a share nothing unless the
 * access token may receive its channel.
 */

import { RingholdError, violated } from '@ringhold/sdk/internal/protocol'
import { subscriptionBytesMax, subscriptionReserveBytes } from '../memory/sizes.ts'
import { anyCovers, type Grants, unrestrictedGrants } from './grants.ts'
import { interestSlotOf } from './interest.ts'
import { checkName, type Kind, kinds, type Message, type Subscriber } from './message.ts'
import { Pattern } from './pattern.ts'

/** The most channels and patterns of one connection. */
export const subscriptionsMax = 16_384
/** The part of a connection's own memory that is meant for its subscriptions. */
const subscriberAllowanceBytes = 4_096
/** The most distinct patterns of one access token on a node. Each message that it may receive is compared with all. */
export const patternsMax = 4_096
/** The most comparisons of one message's channel with all patterns of one access token, which take about 1 ms. */
export const shareStepsMax = 131_072
/**
 * The most comparisons for one access token between two ticks, while others have subscriptions on the node. Their
 * messages wait in the same queues of the peers.
 */
export const tickStepsMax = 8 * shareStepsMax
/** The comparisons of a message that do not count against `tickStepsMax`, so that plain patterns can take any burst. */
const freeSteps = 4_096
/** The cost of encoding a message for a pattern that matches, in comparisons. */
const matchSteps = 24

/** Called before each delivery to a subscription that is not confirmed yet. */
export type OnEarly = () => void

/** A channel, or a pattern of one share, that has subscriptions. */
interface Topic {
  readonly pattern: Pattern | undefined
  /** The share that made the first subscription. The topic's memory counts against it. */
  readonly share: Share
  readonly confirmed: Set<Subscriber>
  unconfirmed: Map<Subscriber, OnEarly> | undefined
  /** The number of its subscriptions, including the unconfirmed ones. */
  count: number
}

interface Share {
  readonly grants: Grants
  readonly subscribers: Set<Subscriber>
  readonly patterns: Map<string, Topic>
  bytes: number
  /** Whether its patterns have been skipped for a message since the last `reportWithheld`. */
  hasSkipped: boolean
}

interface SubscriberState {
  readonly share: Share
  readonly names: Partial<Record<Kind, Set<string>>>
  /** The number of the subscriber's latest confirmation, or 0 before the first. */
  confirmation: number
}

export class Subscriptions {
  /** The number of topics in each slot that has any. */
  readonly slots = new Map<number, number>()
  /** The version under which the slots were last sent to any peer. It still rises when a peer was forgotten meanwhile. */
  slotsVersion = 0
  /** The number of confirmations so far. */
  confirmations = 0
  /** The number of subscriptions. */
  size = 0
  /** A running total of the cost of deliveries and pattern matching, in units of about one delivery. */
  work = 0
  /** The number of gaps that were reported to subscribers. */
  gaps = 0
  readonly #topics = { channel: new Map<string, Topic>(), shard: new Map<string, Topic>() }
  /** The number of subscriptions to each pattern, in all shares. */
  readonly #patterns = new Map<string, { count: number }>()
  readonly #shares = new Map<Grants, Share>()
  readonly #sharesWithPatterns = new Set<Share>()
  /** The comparisons that count against `tickStepsMax`. They outlive a share, so that subscribing again gains nothing. */
  readonly #spentSteps = new Map<Grants, number>()
  readonly #subscribers = new Map<Subscriber, SubscriberState>()
  /** The subscribers that have not been told yet that a message was withheld. */
  readonly #withheldFrom = new Set<Subscriber>()
  readonly #onSlotChanged: (slot: number) => void

  constructor(onSlotChanged: (slot: number) => void) {
    this.#onSlotChanged = onSlotChanged
  }

  get subscribers(): number {
    return this.#subscribers.size
  }

  /** Returns the channels or patterns of a kind that have subscriptions. */
  topics(kind: Kind): ReadonlyMap<string, { readonly count: number }> {
    return kind === 'pattern' ? this.#patterns : this.#topics[kind]
  }

  namesOf(subscriber: Subscriber, kind: Kind): ReadonlySet<string> {
    return this.#subscribers.get(subscriber)?.names[kind] ?? noNames
  }

  /** Adds all of the subscriptions, or throws and adds none. */
  add(subscriber: Subscriber, kind: Kind, names: readonly string[], onEarly: OnEarly): void {
    const known = this.namesOf(subscriber, kind)
    const added = new Set<string>()
    for (const name of names) {
      checkName(name)
      if (!known.has(name) && added.add(name).size > subscriptionsMax) break
    }
    if (added.size === 0) return
    const state = this.#subscribers.get(subscriber) ?? { share: this.#shareOf(subscriber), names: {}, confirmation: 0 }
    const { share } = state
    this.#checkLimits(subscriber, share, kind, added)
    this.#subscribers.set(subscriber, state)
    this.#shares.set(share.grants, share)
    share.subscribers.add(subscriber)
    state.names[kind] ??= new Set()
    for (const name of added) {
      state.names[kind].add(name)
      const topic = this.#topicsOf(share, kind).get(name) ?? this.#addTopic(share, kind, name)
      topic.count++
      topic.unconfirmed ??= new Map()
      topic.unconfirmed.set(subscriber, onEarly)
      share.bytes += subscriptionBytesOf(name)
      if (kind === 'pattern') this.#countPattern(share, name, 1)
    }
    this.size += added.size
  }

  /** Starts all deliveries for those subscriptions that the call of `add` with `onEarly` made, and that still exist. */
  confirm(subscriber: Subscriber, kind: Kind, names: readonly string[], onEarly: OnEarly): void {
    const state = this.#subscribers.get(subscriber)
    if (state === undefined) return
    state.confirmation = ++this.confirmations
    for (const name of names) {
      const topic = this.#topicsOf(state.share, kind).get(name)
      if (topic?.unconfirmed?.get(subscriber) !== onEarly) continue
      dropUnconfirmed(topic, subscriber)
      topic.confirmed.add(subscriber)
    }
  }

  delete(subscriber: Subscriber, kind: Kind, name: string): void {
    const state = this.#subscribers.get(subscriber)
    if (!state?.names[kind]?.delete(name)) return
    const { share } = state
    const topics = this.#topicsOf(share, kind)
    const topic = topics.get(name) as Topic
    topic.confirmed.delete(subscriber)
    dropUnconfirmed(topic, subscriber)
    this.size--
    this.#refund(share, subscriptionBytesOf(name))
    if (this.#countOf(subscriber) === 0) {
      this.#subscribers.delete(subscriber)
      share.subscribers.delete(subscriber)
    }
    if (--topic.count === 0) {
      topics.delete(name)
      this.#refund(topic.share, topicBytesOf(kind, name))
      this.#countSlots(topic, kind, name, -1)
    }
    if (kind === 'pattern') this.#countPattern(share, name, -1)
  }

  /** Moves confirmed subscriptions to the share of their subscriber's new grants. Throws like `add` if they do not fit. */
  regrant(subscriber: Subscriber): void {
    const state = this.#subscribers.get(subscriber)
    if (state === undefined || state.share.grants === subscriber.grants) return
    if (state.share.hasSkipped) this.#withheldFrom.add(subscriber)
    const all = kinds.map((kind) => [kind, [...this.namesOf(subscriber, kind)]] as const)
    const onEarly = (): void => {}
    for (const [kind, names] of all) for (const name of names) this.delete(subscriber, kind, name)
    for (const [kind, names] of all) {
      this.add(subscriber, kind, names, onEarly)
      this.confirm(subscriber, kind, names, onEarly)
    }
  }

  /**
   * Delivers a message, and returns the number of deliveries. If the message is too late to be delivered in order, its
   * subscribers get a gap from the next `reportWithheld` instead. `isOwn` says that it was published through this node.
   */
  deliver(message: Message, isLate: boolean, isOwn: boolean): number {
    const { channel, isSharded } = message
    const topic = (isSharded ? this.#topics.shard : this.#topics.channel).get(channel)
    let count = topic === undefined ? 0 : this.#deliverTo(topic, message, undefined, isLate, isOwn)
    if (isSharded || this.#patterns.size === 0) return count
    for (const share of this.#sharesWithPatterns) {
      this.work += 1 + (share.grants.length >>> 4)
      if (anyCovers(share.grants, channel)) count += this.#match(share, message, isLate, isOwn)
    }
    return count
  }

  /** Tells the subscribers of a gap whose latest confirmation is number `from` or later. */
  reportGap(from = 1): void {
    for (const [subscriber, { confirmation }] of [...this.#subscribers]) if (confirmation >= from) this.#gap(subscriber)
  }

  /** Reports one gap for all messages that were withheld from a subscriber. A node that wakes up can send thousands. */
  reportWithheld(): void {
    for (const share of this.#sharesWithPatterns) {
      if (!share.hasSkipped) continue
      share.hasSkipped = false
      for (const each of share.subscribers) if (this.namesOf(each, 'pattern').size > 0) this.#withheldFrom.add(each)
    }
    for (const subscriber of this.#withheldFrom) {
      this.#withheldFrom.delete(subscriber)
      if (this.#subscribers.has(subscriber)) this.#gap(subscriber)
    }
  }

  /** Reports the withheld messages, and gives each share a new budget for its patterns. */
  tick(): void {
    this.reportWithheld()
    if (this.#spentSteps.size > 0) this.#spentSteps.clear()
  }

  /** Recomputes the counters, the shares' memory and the slots from the subscribers and the topics. */
  audit(): void {
    const [bytes, slots, patterns] = [new Recount<Grants>(), new Recount<number>(), new Recount<string>()]
    let [ofTopics, ofSubscribers] = [0, 0]
    const recount = (kind: Kind, topics: ReadonlyMap<string, Topic>): void => {
      for (const [name, topic] of topics) {
        if (topic.count === 0 || topic.count !== topic.confirmed.size + (topic.unconfirmed?.size ?? 0))
          violated('a topic has subscribers, and counts each once')
        ofTopics += topic.count
        bytes.add(topic.share.grants, topicBytesOf(kind, name))
        for (const slot of slotsOf(topic, kind, name)) slots.add(slot)
        if (kind === 'pattern') patterns.add(name, topic.count)
      }
    }
    recount('channel', this.#topics.channel)
    recount('shard', this.#topics.shard)
    for (const share of this.#sharesWithPatterns) recount('pattern', share.patterns)
    for (const [subscriber, { share, names }] of this.#subscribers) {
      for (const kind of kinds) {
        for (const name of names[kind] ?? noNames) {
          const topic = this.#topicsOf(share, kind).get(name)
          if (!topic?.confirmed.has(subscriber) && !topic?.unconfirmed?.has(subscriber))
            violated('every subscription is listed in its topic')
          ofSubscribers++
          bytes.add(share.grants, subscriptionBytesOf(name))
        }
      }
    }
    if (this.size !== ofTopics || this.size !== ofSubscribers) violated('every subscription is counted once')
    if (!bytes.matches(this.#shares, (share) => share.bytes)) violated("a share's memory matches its subscriptions")
    if (!slots.matches(this.slots, (count) => count)) violated('the slots match the topics')
    if (!patterns.matches(this.#patterns, ({ count }) => count)) violated("a pattern's counter matches its topics")
  }

  /** Delivers a message to the patterns of a share. Without authentication, there is no other share to protect. */
  #match(share: Share, message: Message, isLate: boolean, isOwn: boolean): number {
    const { grants } = share
    const spentSteps = this.#spentSteps.get(grants) ?? 0
    const isExhausted = spentSteps > tickStepsMax
    let [count, steps] = [0, 0]
    for (const [name, topic] of share.patterns) {
      if (isExhausted || (steps > shareStepsMax && grants !== unrestrictedGrants)) {
        share.hasSkipped = true
        this.#spentSteps.set(grants, Number.POSITIVE_INFINITY)
        return count
      }
      const pattern = topic.pattern as Pattern
      const isMatch = pattern.matches(message.channel)
      steps += pattern.steps + (isMatch === false ? 0 : matchSteps)
      this.work += 1 + (pattern.steps >>> 4)
      if (isMatch !== false) count += this.#deliverTo(topic, message, name, isLate || isMatch === undefined, isOwn)
    }
    if (steps > freeSteps && this.#shares.size > 1) this.#spentSteps.set(grants, spentSteps + steps - freeSteps)
    return count
  }

  #deliverTo(topic: Topic, message: Message, pattern: string | undefined, isGap: boolean, isOwn: boolean): number {
    const { confirmed, unconfirmed } = topic
    let count = confirmed.size
    for (const subscriber of confirmed) {
      if (isGap) this.#withheldFrom.add(subscriber)
      else subscriber.deliver(message, pattern)
    }
    // Another node's messages could have holes before the confirmation, which no gap would report.
    if (unconfirmed !== undefined && isOwn && !isGap) {
      count += unconfirmed.size
      for (const [subscriber, onEarly] of unconfirmed) {
        onEarly()
        subscriber.deliver(message, pattern)
      }
    }
    this.work += count
    return isGap ? 0 : count
  }

  #gap(subscriber: Subscriber): void {
    this.gaps++
    subscriber.gap()
  }

  #countOf(subscriber: Subscriber): number {
    return kinds.reduce((sum, kind) => sum + this.namesOf(subscriber, kind).size, 0)
  }

  #shareOf({ grants }: Subscriber): Share {
    const known = this.#shares.get(grants)
    return known ?? { grants, subscribers: new Set(), patterns: new Map(), bytes: 0, hasSkipped: false }
  }

  #topicsOf(share: Share, kind: Kind): Map<string, Topic> {
    return kind === 'pattern' ? share.patterns : this.#topics[kind]
  }

  #checkLimits(subscriber: Subscriber, share: Share, kind: Kind, added: ReadonlySet<string>): void {
    const refuse = (detail: string): never => {
      throw new RingholdError('RINGHOLD_TOO_MANY_SUBSCRIPTIONS', { detail })
    }
    if (this.#countOf(subscriber) + added.size > subscriptionsMax)
      refuse(`a connection may have at most ${subscriptionsMax} subscriptions`)
    const topics = this.#topicsOf(share, kind)
    let bytes = excessBytesOf(share) - (share.subscribers.has(subscriber) ? 0 : subscriberAllowanceBytes)
    let topicCount = topics.size
    for (const name of added) {
      bytes += subscriptionBytesOf(name)
      if (topics.has(name)) continue
      bytes += topicBytesOf(kind, name)
      topicCount++
    }
    if (kind === 'pattern' && topicCount > patternsMax)
      refuse(`a node may have at most ${patternsMax} distinct patterns for one access token`)
    if (bytes > 0 && bytes > this.#bytesMaxOf(share))
      refuse(`the node's memory for subscriptions is full with ${this.size} of them`)
  }

  /**
   * Returns the most memory that a share may have. When the others have filled the common part, it may still take half
   * of what they have left of the reserve, so that some always remains for the next access token.
   */
  #bytesMaxOf(share: Share): number {
    let leftBytes = subscriptionBytesMax
    for (const other of this.#shares.values())
      if (other !== share) leftBytes -= Math.max(0, Math.min(subscriptionBytesMax, excessBytesOf(other)))
    return Math.max(leftBytes, (leftBytes + subscriptionReserveBytes) / 2)
  }

  #refund(share: Share, bytes: number): void {
    share.bytes -= bytes
    if (share.bytes < 0) violated('a share gets back no more memory than it was charged')
    if (share.bytes === 0) this.#shares.delete(share.grants)
  }

  #addTopic(share: Share, kind: Kind, name: string): Topic {
    const pattern = kind === 'pattern' ? new Pattern(name) : undefined
    const topic = { pattern, share, confirmed: new Set<Subscriber>(), unconfirmed: undefined, count: 0 }
    this.#topicsOf(share, kind).set(name, topic)
    share.bytes += topicBytesOf(kind, name)
    this.#countSlots(topic, kind, name, 1)
    return topic
  }

  #countPattern(share: Share, name: string, change: number): void {
    const count = (this.#patterns.get(name)?.count ?? 0) + change
    if (count === 0) this.#patterns.delete(name)
    else this.#patterns.set(name, { count })
    if (share.patterns.size > 0) this.#sharesWithPatterns.add(share)
    else if (this.#sharesWithPatterns.delete(share)) share.hasSkipped = false
  }

  #countSlots(topic: Topic, kind: Kind, name: string, change: number): void {
    for (const slot of slotsOf(topic, kind, name)) {
      const before = this.slots.get(slot) ?? 0
      if (before + change === 0) this.slots.delete(slot)
      else this.slots.set(slot, before + change)
      if (before === 0 || before + change === 0) this.#onSlotChanged(slot)
    }
  }
}

const noNames: ReadonlySet<string> = new Set()

function slotsOf({ pattern, share }: Topic, kind: Kind, name: string): number[] {
  return pattern?.slotsWithin(share.grants) ?? [interestSlotOf(kind, name)]
}

/** The totals that an audit has recomputed. */
class Recount<Key> extends Map<Key, number> {
  add(key: Key, amount = 1): void {
    this.set(key, (this.get(key) ?? 0) + amount)
  }

  matches<Value>(kept: ReadonlyMap<Key, Value>, totalOf: (value: Value) => number): boolean {
    return kept.size === this.size && [...kept].every(([key, value]) => this.get(key) === totalOf(value))
  }
}

function dropUnconfirmed(topic: Topic, subscriber: Subscriber): void {
  if (topic.unconfirmed?.delete(subscriber) && topic.unconfirmed.size === 0) topic.unconfirmed = undefined
}

/** Returns the memory of a share beyond the allowances of its connections. It is negative if they have some left. */
function excessBytesOf({ bytes, subscribers }: Share): number {
  return bytes - subscribers.size * subscriberAllowanceBytes
}

function subscriptionBytesOf(name: string): number {
  return 64 + name.length
}

/** Returns the memory of a topic. A pattern also has a list of its elements, its literals, and a table for each class. */
function topicBytesOf(kind: Kind, name: string): number {
  return 320 + (kind === 'pattern' ? 48 * name.length + 512 * name.split('[').length : name.length)
}
