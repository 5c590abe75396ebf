/**
 * Queues the messages that subscribers have not read yet. All subscribers of a message share one encoded copy, and each
 * socket holds only one small piece of its queue, so the memory grows with the longest backlog and not with the number
 * of subscribers. That memory counts against the output account. A publisher never waits for it: when it is full, the
 * subscriber with the longest backlog is closed.
 */

import type { Writable } from 'node:stream'
import { violated } from '@ringhold/sdk/internal/protocol'
import { type Account, Balance } from '../memory/account.ts'
import { countCopiedBytes } from '../runtime/tuning/buffer-garbage.ts'
import type { Message } from './message.ts'

/** The share of the output account that unread messages may take. The account keeps the rest for new requests. */
export const unreadShareMax = 3 / 4
/** The memory of a chunk besides its text, and of its place in one queue. */
const chunkBytes = 96
const referenceBytes = 16
/** A body of up to this size is copied for each pattern, so that the message takes only one place in a queue. */
const joinedBodyBytes = 1_024
/** The size of one socket write. It is larger while there are few subscribers, which together get `sharedPieceBytes`. */
const pieceBytesMin = 32_768
const sharedPieceBytes = 2_097_152

/** Bytes for one or more connections, as a binary string. */
export interface Chunk {
  readonly text: string
  /** The number of queues that hold it. */
  references: number
}

/** A wire format, in which a message is a head and a body. Only the head depends on the subscriber's pattern. */
export interface MessageFormat {
  head(message: Message, pattern: string | undefined): string
  body(message: Message): string
}

/** Encodes a message once for all of its subscribers that use one wire format. */
export class SharedEncoding {
  readonly #format: MessageFormat
  #message: Message | undefined
  #pattern: string | undefined
  #head: Chunk = { text: '', references: 0 }
  #body: Chunk = { text: '', references: 0 }

  constructor(format: MessageFormat) {
    this.#format = format
  }

  /** Only the last head is cached, because the broker delivers a message to one channel or pattern after the other. */
  push(outbox: Outbox, message: Message, pattern: string | undefined): void {
    const isNew = message !== this.#message
    if (isNew) this.#body = { text: this.#format.body(message), references: 0 }
    const body = this.#body
    const isJoined = body.text.length <= joinedBodyBytes
    if (isNew || pattern !== this.#pattern) {
      this.#head = { text: this.#format.head(message, pattern) + (isJoined ? body.text : ''), references: 0 }
      this.#message = message
      this.#pattern = pattern
    }
    outbox.push(this.#head)
    if (!isJoined) outbox.push(body)
  }
}

export class Outboxes {
  /** The memory of all queues. */
  heldBytes = 0
  /** The number of subscribers that were closed because they were too slow. */
  closedSubscribers = 0
  /** The number of times that the account has asked for progress, which serves as a clock. */
  ticks = 0
  readonly #bytesMax: number
  readonly #balance: Balance
  readonly #open = new Set<Outbox>()
  /** The outboxes that have something to write, and a socket that takes it. */
  #writable: Outbox[] = []
  #isScheduled = false

  constructor(account: Account) {
    this.#bytesMax = account.bytesMax * unreadShareMax
    this.#balance = new Balance(account, {
      hasDeadline: false,
      onAvailable: () => {},
      // The balance lasts as long as the node. Each outbox returns its part when its socket closes.
      whenClosed: () => {},
      progress: () => {
        this.ticks++
        return this.#oldestProgress()
      },
      close: () => {
        const stalledThrough = ((this.#oldestProgress() ?? 0) + this.ticks) / 2
        for (const outbox of this.#open)
          if (outbox.unsentBytes > 0 && outbox.progressTick <= stalledThrough) outbox.drop()
      },
    })
  }

  get pieceBytes(): number {
    return Math.max(pieceBytesMin, Math.floor(sharedPieceBytes / (this.#open.size + 8)))
  }

  /** Creates the outbox of a connection. `onSlow` is called before the socket of a slow subscriber is destroyed. */
  open(socket: Writable, onSlow?: () => void): Outbox {
    const outbox = new Outbox(this, socket, onSlow)
    if (socket.destroyed) outbox.close()
    else {
      this.#open.add(outbox)
      socket.once('close', () => outbox.close())
    }
    return outbox
  }

  /** For an outbox: writes it at the end of this event-loop iteration, together with all messages until then. */
  schedule(outbox: Outbox): void {
    this.#writable.push(outbox)
    this.settleSoon()
  }

  /** For an outbox: updates the account at the end of this event-loop iteration. */
  settleSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#flush()
      this.#balance.hold(this.heldBytes)
    })
  }

  /** For an outbox: enforces the limit after it has grown. */
  limit(): void {
    if (this.heldBytes <= this.#bytesMax) return
    this.#flush()
    while (this.heldBytes > this.#bytesMax) {
      let slowest: Outbox | undefined
      for (const outbox of this.#open) if (outbox.backlogBytes >= (slowest?.backlogBytes ?? 0)) slowest = outbox
      ;(slowest as Outbox).drop()
    }
  }

  /** For an outbox that has closed. */
  forget(outbox: Outbox): void {
    this.#open.delete(outbox)
    if (outbox.backlogBytes !== 0) violated('a closed outbox has no backlog')
    if (this.#open.size === 0 && this.heldBytes !== 0) violated('only open outboxes hold memory')
    this.settleSoon()
  }

  #flush(): void {
    const writable = this.#writable
    this.#writable = []
    for (const outbox of writable) outbox.flush()
  }

  #oldestProgress(): number | undefined {
    let oldest: number | undefined
    for (const { unsentBytes, progressTick } of this.#open)
      if (unsentBytes > 0 && (oldest === undefined || progressTick < oldest)) oldest = progressTick
    return oldest
  }
}

/** The output queue of one connection. While it has unsent bytes, nothing else may write to the socket. */
export class Outbox {
  /** The bytes that have not been passed to the socket. */
  unsentBytes = 0
  /** The tick of the last write, or at which the queue stopped being empty. */
  progressTick = 0
  readonly #all: Outboxes
  readonly #socket: Writable
  readonly #onSlow: (() => void) | undefined
  #queue: (Chunk | undefined)[] = []
  /** The first chunk that is not completely sent, and the offset of its unsent part. */
  #head = 0
  #offset = 0
  #state: 'idle' | 'scheduled' | 'blocked' | 'closed' = 'idle'
  #pendingWrites = 0
  #isEnding = false
  #onEmpty: (() => void)[] = []
  /** The calls of `hold` whose messages still wait, oldest first. New messages join `#held`, the list of the last. */
  readonly #holds: { readonly chunks: Chunk[]; isReleased: boolean }[] = []
  #held: Chunk[] | undefined
  #heldBytes = 0

  constructor(all: Outboxes, socket: Writable, onSlow: (() => void) | undefined) {
    this.#all = all
    this.#socket = socket
    this.#onSlow = onSlow
  }

  /** The unsent bytes, including those of held messages. */
  get backlogBytes(): number {
    return this.unsentBytes + this.#heldBytes
  }

  push(chunk: Chunk): void {
    this.#add(chunk, this.#held)
  }

  /** Queues a binary string for this connection alone. */
  write(text: string): void {
    this.#add({ text, references: 0 }, undefined)
  }

  /**
   * Keeps further messages back until the returned function is called, and earlier holds have ended. That lets a
   * confirmation or a reply in parts go first, because `write` is not affected.
   */
  hold(): () => void {
    const hold = { chunks: [], isReleased: false }
    this.#holds.push(hold)
    this.#held = hold.chunks
    return () => {
      hold.isReleased = true
      this.#enqueueReleased()
    }
  }

  /** Calls `callback` when everything has been passed to the socket, or the connection has closed. */
  whenEmpty(callback: () => void): void {
    if (this.unsentBytes === 0) callback()
    else this.#onEmpty.push(callback)
  }

  /** Sends what is queued, and then closes the connection. */
  end(): void {
    if (this.#state === 'closed' || this.#isEnding) return
    this.#isEnding = true
    this.whenEmpty(() => this.#socket.end(() => this.#socket.destroy()))
  }

  /** For `Outboxes`: writes until the queue is empty or the socket takes no more. */
  flush(): void {
    const socket = this.#socket
    if (!socket.writable) this.close()
    if (this.#state === 'closed') return
    this.#state = 'idle'
    while (this.unsentBytes > 0 && this.#state === 'idle') {
      this.#pendingWrites++
      socket.write(this.#takePiece(), 'latin1', this.#written)
      this.progressTick = this.#all.ticks
      if (socket.writableLength > 0) this.#state = 'blocked'
    }
    // The callbacks run later, because this may be called in the middle of a delivery.
    if (this.unsentBytes === 0 && this.#onEmpty.length > 0) process.nextTick(() => this.#notifyIfEmpty())
  }

  /** For `Outboxes`: closes a slow subscriber. */
  drop(): void {
    this.#all.closedSubscribers++
    this.close()
    this.#onSlow?.()
    this.#socket.destroy()
  }

  /** Frees the queue, and takes nothing more. */
  close(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    for (const hold of this.#holds) hold.isReleased = true
    this.#enqueueReleased()
    while (this.#head < this.#queue.length) this.#shift()
    this.unsentBytes = 0
    this.#all.forget(this)
    process.nextTick(() => this.#notifyIfEmpty())
  }

  readonly #written = (): void => {
    this.#pendingWrites--
    // The callback of an earlier write, which completed at once, can run while a later one is still pending.
    if (this.#state !== 'blocked' || this.#pendingWrites > 0) return
    this.#state = this.unsentBytes > 0 ? 'scheduled' : 'idle'
    if (this.unsentBytes > 0) this.#all.schedule(this)
  }

  #add(chunk: Chunk, held: Chunk[] | undefined): void {
    const all = this.#all
    if (this.#state === 'closed' || this.#isEnding || chunk.text.length === 0) return
    all.heldBytes += referenceBytes + (chunk.references++ === 0 ? chunkBytes + chunk.text.length : 0)
    if (held === undefined) this.#enqueue(chunk)
    else {
      held.push(chunk)
      this.#heldBytes += chunk.text.length
    }
    all.settleSoon()
    all.limit()
  }

  #enqueueReleased(): void {
    while (this.#holds[0]?.isReleased) {
      for (const chunk of this.#holds.shift()?.chunks ?? []) {
        this.#heldBytes -= chunk.text.length
        this.#enqueue(chunk)
      }
    }
    if (this.#holds.length === 0) this.#held = undefined
  }

  #enqueue(chunk: Chunk): void {
    if (this.unsentBytes === 0) this.progressTick = this.#all.ticks
    this.#queue.push(chunk)
    this.unsentBytes += chunk.text.length
    if (this.#state !== 'idle') return
    this.#state = 'scheduled'
    this.#all.schedule(this)
  }

  #notifyIfEmpty(): void {
    while (this.unsentBytes === 0 && this.#onEmpty.length > 0) this.#onEmpty.shift()?.()
  }

  #takePiece(): string {
    const bytes = Math.min(this.unsentBytes, this.#all.pieceBytes)
    let piece = ''
    while (piece.length < bytes) {
      const { text } = this.#queue[this.#head] as Chunk
      const end = this.#offset + bytes - piece.length
      piece += this.#offset === 0 && end >= text.length ? text : text.slice(this.#offset, end)
      if (end >= text.length) this.#shift()
      else this.#offset = end
    }
    this.unsentBytes -= bytes
    countCopiedBytes(bytes)
    return piece
  }

  #shift(): void {
    const chunk = this.#queue[this.#head] as Chunk
    if (chunk.references <= 0) violated('a queued chunk has a reference')
    this.#queue[this.#head++] = undefined
    this.#offset = 0
    this.#all.heldBytes -= referenceBytes + (--chunk.references === 0 ? chunkBytes + chunk.text.length : 0)
    if (this.#head < this.#queue.length && (this.#head < 1_024 || 2 * this.#head < this.#queue.length)) return
    this.#queue = this.#queue.slice(this.#head)
    this.#head = 0
  }
}
