/**
 * The subscriptions of one node's clients. A subscription counts from the moment that it is added, but receives messages
 * only once it is confirmed, so that no message precedes the confirmation.
 */

import { channelBytesMax, RingholdError } from '@ringhold/sdk/protocol'
import { subscriptionBytesMax } from '../memory/sizes.ts'
import { Glob } from '../scans/glob.ts'
import { slotOf } from './interest.ts'
import { checkName, type Kind, kinds, type Message, type Subscriber } from './message.ts'

/** The most channels and patterns of one connection. */
export const subscriptionsMax = 16_384
/** The part of a connection's own memory that is meant for its subscriptions. */
const subscriberAllowanceBytes = 4_096
/** The most distinct patterns on a node. Each message that the node receives is compared with all of them. */
export const patternsMax = 4_096
/** The most comparisons of one pattern with one channel. Only a pattern that backtracks a lot needs this many. */
export const patternStepsMax = 4_096

/** A channel or a pattern that has subscriptions. */
interface Topic {
  readonly slot: number
  readonly glob: Glob | undefined
  readonly confirmed: Set<Subscriber>
  /** The number of its subscriptions, including the unconfirmed ones. */
  count: number
}

interface SubscriberState {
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
  readonly #topics: Record<Kind, Map<string, Topic>> = { channel: new Map(), pattern: new Map(), shard: new Map() }
  readonly #subscribers = new Map<Subscriber, SubscriberState>()
  /** The subscribers that have not been told yet that a message was withheld. */
  readonly #withheldFrom = new Set<Subscriber>()
  readonly #onSlotChanged: (slot: number) => void
  readonly #channelBytes = new Uint8Array(channelBytesMax)
  #bytes = 0

  constructor(onSlotChanged: (slot: number) => void) {
    this.#onSlotChanged = onSlotChanged
  }

  get subscribers(): number {
    return this.#subscribers.size
  }

  /** Returns the channels or patterns of a kind that have subscriptions. */
  topics(kind: Kind): ReadonlyMap<string, { readonly count: number }> {
    return this.#topics[kind]
  }

  namesOf(subscriber: Subscriber, kind: Kind): ReadonlySet<string> {
    return this.#subscribers.get(subscriber)?.names[kind] ?? noNames
  }

  /** Adds all of the subscriptions, or throws and adds none. */
  add(subscriber: Subscriber, kind: Kind, names: readonly string[]): void {
    const known = this.namesOf(subscriber, kind)
    const added = new Set<string>()
    for (const name of names) {
      checkName(name)
      if (!known.has(name) && added.add(name).size > subscriptionsMax) break
    }
    if (added.size === 0) return
    this.#checkLimits(subscriber, kind, added)
    const state = this.#subscribers.get(subscriber) ?? { names: {}, confirmation: 0 }
    this.#subscribers.set(subscriber, state)
    state.names[kind] ??= new Set()
    for (const name of added) {
      state.names[kind].add(name)
      const topic = this.#topics[kind].get(name) ?? this.#addTopic(kind, name)
      topic.count++
      this.#bytes += subscriptionBytesOf(name)
    }
    this.size += added.size
  }

  /** Starts the deliveries for those of the subscriptions that still exist. */
  confirm(subscriber: Subscriber, kind: Kind, names: readonly string[]): void {
    const state = this.#subscribers.get(subscriber)
    if (state === undefined) return
    state.confirmation = ++this.confirmations
    for (const name of names) if (state.names[kind]?.has(name)) this.#topics[kind].get(name)?.confirmed.add(subscriber)
  }

  delete(subscriber: Subscriber, kind: Kind, name: string): void {
    if (!this.#subscribers.get(subscriber)?.names[kind]?.delete(name)) return
    const topic = this.#topics[kind].get(name) as Topic
    topic.confirmed.delete(subscriber)
    this.size--
    this.#bytes -= subscriptionBytesOf(name)
    if (this.#countOf(subscriber) === 0) this.#subscribers.delete(subscriber)
    if (--topic.count > 0) return
    this.#topics[kind].delete(name)
    this.#bytes -= topicBytesOf(kind, name)
    this.#countSlot(topic.slot, -1)
  }

  /**
   * Delivers a message, and returns the number of deliveries. If the message is too late to be delivered in order, its
   * subscribers get a gap from the next `reportWithheld` instead.
   */
  deliver(message: Message, isLate: boolean): number {
    const { channel, isSharded } = message
    const { channel: channels, shard: shards, pattern: patterns } = this.#topics
    const topic = (isSharded ? shards : channels).get(channel)
    let count = topic === undefined ? 0 : this.#deliverTo(topic, message, undefined, isLate)
    if (isSharded || patterns.size === 0) return count
    const bytes = this.#channelBytes.subarray(0, channel.length)
    for (let at = 0; at < bytes.length; at++) bytes[at] = channel.charCodeAt(at)
    for (const [pattern, topic] of patterns) {
      const glob = topic.glob as Glob
      glob.steps = 0
      // As in Redis, not even `*` matches the empty channel.
      const isMatch = channel === '' ? pattern === '' : glob.matches(bytes, patternStepsMax)
      const isUndecided = glob.steps > patternStepsMax
      this.work += 1 + (glob.steps >>> 4)
      if (isMatch || isUndecided) count += this.#deliverTo(topic, message, pattern, isLate || isUndecided)
    }
    return count
  }

  /** Tells the subscribers of a gap whose latest confirmation is number `from` or later. */
  reportGap(from = 1): void {
    for (const [subscriber, { confirmation }] of [...this.#subscribers]) if (confirmation >= from) this.#gap(subscriber)
  }

  /** Reports one gap for all messages that were withheld from a subscriber. A node that wakes up can send thousands. */
  reportWithheld(): void {
    for (const subscriber of this.#withheldFrom) {
      this.#withheldFrom.delete(subscriber)
      if (this.#subscribers.has(subscriber)) this.#gap(subscriber)
    }
  }

  #deliverTo({ confirmed }: Topic, message: Message, pattern: string | undefined, isGap: boolean): number {
    let count = 0
    this.work += confirmed.size
    for (const subscriber of confirmed) {
      if (pattern !== undefined && !subscriber.mayReceive(message.channel)) continue
      if (isGap) this.#withheldFrom.add(subscriber)
      else {
        subscriber.deliver(message, pattern)
        count++
      }
    }
    return count
  }

  #gap(subscriber: Subscriber): void {
    this.gaps++
    subscriber.gap()
  }

  #countOf(subscriber: Subscriber): number {
    return kinds.reduce((sum, kind) => sum + this.namesOf(subscriber, kind).size, 0)
  }

  #checkLimits(subscriber: Subscriber, kind: Kind, added: ReadonlySet<string>): void {
    const refuse = (detail: string): never => {
      throw new RingholdError('RINGHOLD_TOO_MANY_SUBSCRIPTIONS', { detail })
    }
    if (this.#countOf(subscriber) + added.size > subscriptionsMax)
      refuse(`a connection may have at most ${subscriptionsMax} subscriptions`)
    const topics = this.#topics[kind]
    let [bytes, topicCount] = [this.#bytes, topics.size]
    for (const name of added) {
      bytes += subscriptionBytesOf(name)
      if (topics.has(name)) continue
      bytes += topicBytesOf(kind, name)
      topicCount++
    }
    if (kind === 'pattern' && topicCount > patternsMax)
      refuse(`a node may have at most ${patternsMax} distinct patterns`)
    const subscribers = this.#subscribers.size + (this.#subscribers.has(subscriber) ? 0 : 1)
    if (bytes > subscriptionBytesMax + subscribers * subscriberAllowanceBytes)
      refuse(`the node's memory for subscriptions is full with ${this.size} of them`)
  }

  #addTopic(kind: Kind, name: string): Topic {
    const glob = kind === 'pattern' ? globOf(name) : undefined
    const topic = { slot: slotOf(kind, glob?.prefix ?? name), glob, confirmed: new Set<Subscriber>(), count: 0 }
    this.#topics[kind].set(name, topic)
    this.#bytes += topicBytesOf(kind, name)
    this.#countSlot(topic.slot, 1)
    return topic
  }

  #countSlot(slot: number, change: number): void {
    const before = this.slots.get(slot) ?? 0
    if (before + change === 0) this.slots.delete(slot)
    else this.slots.set(slot, before + change)
    if (before === 0 || before + change === 0) this.#onSlotChanged(slot)
  }
}

const noNames: ReadonlySet<string> = new Set()

function subscriptionBytesOf(name: string): number {
  return 64 + name.length
}

/** Returns the memory of a topic. A pattern also has a list of its elements, a prefix, and a table for each class. */
function topicBytesOf(kind: Kind, name: string): number {
  return 320 + (kind === 'pattern' ? 48 * name.length + 512 * name.split('[').length : name.length)
}

function globOf(pattern: string): Glob {
  const parsing = Glob.parse(
    Uint8Array.from(pattern, (sign) => sign.charCodeAt(0)),
    channelBytesMax,
  )
  for (;;) {
    const { done, value } = parsing.next()
    if (done) return value
  }
}
