/** Tests the rules of the input and output accounts, alone and with seeded interleavings of modelled clients. */

import {
  Account,
  allowanceBytes,
  Balance,
  longWaitMs,
  type Need,
  overdraftsMax,
  stalledMs,
  tickMs,
} from '#node/memory/account.js'
import { accountBytesMax, accountSizesFor } from '#node/memory/sizes.js'
import { brokenInvariantsOf } from '#support/self-checks.ts'
import { test } from '#tap'
import { fill } from './small-accounts.ts'

const kib = 1_024

function balanceIn(account: Account, hasDeadline = false) {
  const seen = { isNotified: false, isClosed: false, progress: 0 }
  let end = () => {}
  const balance = new Balance(account, {
    hasDeadline,
    onAvailable: () => Object.assign(seen, { isNotified: true }),
    progress: () => seen.progress,
    close: () => Object.assign(seen, { isClosed: true }),
    whenClosed: (release) => {
      end = release
    },
  })
  return Object.assign(balance, { seen, end })
}

test('a holder that closes returns its bytes, its overdraft and its place in the queue, and takes nothing more', async (t) => {
  const account = new Account(64 * kib, 64 * kib)
  const balances = Array.from({ length: overdraftsMax + 2 }, () => balanceIn(account))
  for (const balance of balances) if (balance.reserve(70 * kib)) balance.hold(30 * kib)
  account.tick()
  t.strictSame(account.usage, { bytes: 210 * kib, bytesMax: 64 * kib, waiting: 1, waitedMs: tickMs, longWaits: 0 })
  for (const balance of balances.reverse()) {
    balance.end()
    balance.hold(100 * kib)
    t.notOk(balance.reserve(100 * kib))
  }
  t.strictSame(account.usage, { bytes: 0, bytesMax: 64 * kib, waiting: 0, waitedMs: 0, longWaits: 0 })
  t.strictSame([account.sharedBytes, account.overdrafts.size, account.debtors.size], [0, 0, 0])
})

test('a wait for memory that becomes long is counted once', async (t) => {
  const account = new Account(64 * kib, 64 * kib)
  const release = fill(account)
  balanceIn(account).reserve(100 * kib)
  for (let ms = tickMs; ms < longWaitMs; ms += tickMs) account.tick()
  t.match(account.usage, { waiting: 1, longWaits: 0 })
  account.tick()
  account.tick()
  t.match(account.usage, { waitedMs: longWaitMs + tickMs, longWaits: 1 })
  release()
  t.match(account.usage, { waiting: 0, waitedMs: 0, longWaits: 1 })
})

test('returning more than a balance holds fails an assertion, and changes nothing', async (t) => {
  const balance = balanceIn(new Account(64 * kib, 64 * kib))
  balance.hold(kib)
  t.match(await brokenInvariantsOf(() => balance.add(-2 * kib)), [/negative/])
  t.equal(balance.account.bytes, kib)
})

test('a connection always has its allowance, and waits for more while the account is full', async (t) => {
  const { inputBytes, outputBytes, overdraftBytes } = accountSizesFor(2 ** 40)
  t.strictSame([inputBytes, outputBytes], [accountBytesMax, accountBytesMax])
  const account = new Account(inputBytes, overdraftBytes)
  const release = fill(account)
  const balance = balanceIn(account)
  t.ok(balance.reserve(allowanceBytes))
  t.notOk(balance.reserve(allowanceBytes + 1))
  release()
  t.ok(balance.seen.isNotified && balance.reserve(allowanceBytes + 1))
})

test('shared memory goes to the newest waiter, and an overdraft to the oldest', async (t) => {
  const account = new Account(400 * kib, 400 * kib)
  const [shared, ...overdrafts] = [400, 500, 500].map((size) => {
    const balance = balanceIn(account)
    balance.reserve(size * kib)
    return balance
  })
  const waiters = [0, 1, 2].map(() => balanceIn(account))
  const notified = () => waiters.map(({ seen }) => seen.isNotified)
  for (const waiter of waiters) t.notOk(waiter.reserve(200 * kib))
  shared?.cancel()
  t.strictSame(notified(), [false, false, true])
  t.ok(balanceIn(account).reserve(200 * kib), 'a part of the memory was kept for a new request')
  overdrafts[0]?.cancel()
  t.strictSame(notified(), [true, false, true])
})

test('a stalled connection is closed only while others need its memory, and sooner for a call with a deadline', async (t) => {
  for (const hasDeadline of [false, true]) {
    const account = new Account(100 * kib, 100 * kib)
    const [stalled, busy] = [balanceIn(account), balanceIn(account)]
    const pass = (ms: number): void => {
      for (let passed = 0; passed < ms; passed += tickMs) {
        busy.seen.progress++
        account.tick()
      }
    }
    for (const balance of [stalled, busy]) balance.reserve(200 * kib)
    pass(10 * stalledMs)
    t.notOk(stalled.seen.isClosed, 'no connection waits')
    stalled.seen.progress++
    const waiter = balanceIn(account, hasDeadline)
    waiter.reserve(200 * kib)
    pass(hasDeadline ? stalledMs / 5 : stalledMs)
    t.notOk(stalled.seen.isClosed)
    pass(stalledMs / 10)
    t.strictSame([stalled.seen.isClosed, busy.seen.isClosed, waiter.seen.isClosed], [true, false, false])
  }
})

test('a stalled connection stays open if it holds little, or if the account is only somewhat overdrawn', async (t) => {
  const account = new Account(1_000 * kib, 1_000 * kib)
  const [small, large] = [balanceIn(account), balanceIn(account)]
  const closedWith = (largeBytes: number): boolean[] => {
    large.hold(largeBytes)
    for (let passed = 0; passed <= stalledMs; passed += tickMs) account.tick()
    return [small.seen.isClosed, large.seen.isClosed]
  }
  small.hold(64 * kib)
  t.strictSame(closedWith(1_900 * kib), [false, false])
  t.strictSame(closedWith(2_100 * kib), [false, true])
})

test('only one batch at a time grows beyond the size of an overdraft, and the others follow', async (t) => {
  const { overdraftBytes } = accountSizesFor(0)
  const account = new Account(100 * kib, overdraftBytes)
  const [a, b] = [balanceIn(account), balanceIn(account)]
  t.ok(
    a.reserve(overdraftBytes, 'batch') && b.reserve(overdraftBytes, 'batch') && a.reserve(overdraftBytes + 1, 'batch'),
  )
  t.ok(b.reserve(overdraftBytes + 1), 'a single large value does not wait')
  b.seen.isNotified = false
  t.notOk(b.reserve(overdraftBytes + 1, 'batch'))
  a.cancel()
  t.ok(b.seen.isNotified && b.reserve(overdraftBytes + 1, 'batch'))
})

const readBytes = 32 * kib
const highWaterBytes = 64 * kib
const valueBytesMax = 150 * kib
const requestsMax = 5
const habits = ['prompt', 'prompt', 'reads late', 'never reads', 'stalls', 'disconnects'] as const

/** A client and its connection, which uses the two accounts as a Redis connection does. */
class Modelled {
  readonly habit: (typeof habits)[number]
  readonly input: Balance
  readonly output: Balance
  isClosed = false
  wasEvicted = false
  /** Whether the connection has anything to do. A lost notification therefore leaves it waiting forever. */
  #isAwake = true
  readonly #requests: { readonly bytes: number; readonly replyBytes: number; readonly need: Need }[]
  #unsentBytes: number
  /** The client stalls or disconnects when this many bytes are left to send. */
  readonly #stopsAt: number
  #progress = 0

  constructor(input: Account, output: Account, below: (bound: number) => number) {
    const size = () => 1 + below(below(2) === 0 ? 4 * kib : valueBytesMax)
    this.habit = habits[below(habits.length)] ?? 'prompt'
    this.#requests = Array.from({ length: 1 + below(requestsMax) }, () =>
      below(4) === 0
        ? { bytes: size() + size() + size(), replyBytes: size(), need: 'batch' }
        : { bytes: size(), replyBytes: size(), need: 'request' },
    )
    this.#unsentBytes = this.#requests.reduce((sum, { bytes }) => sum + bytes, 0)
    this.#stopsAt = this.habit === 'stalls' || this.habit === 'disconnects' ? below(this.#unsentBytes) : 0
    const holder = {
      hasDeadline: below(3) === 0,
      onAvailable: () => {
        this.#isAwake = true
      },
      close: () => {
        this.wasEvicted = true
        this.close()
      },
      whenClosed: () => {},
    }
    const isAwaited = () => !this.input.isWaiting && (this.output.heldBytes > 0 || this.#needsInput)
    const isExcused = () => this.input.isWaiting && output.waiting.size === 0
    this.input = new Balance(input, { ...holder, progress: () => (isAwaited() ? this.#progress : undefined) })
    this.output = new Balance(output, {
      ...holder,
      progress: () => (this.output.heldBytes === 0 || isExcused() ? undefined : this.#progress),
    })
  }

  /** Lets the node or the client take one step. Returns false if neither can. */
  step(prefersReading: boolean): boolean {
    if (this.isClosed) return false
    if (this.#isAwake) this.#work()
    else return prefersReading ? this.#read() || this.#send() : this.#send() || this.#read()
    return true
  }

  close(): void {
    this.isClosed = true
    for (const balance of [this.input, this.output]) {
      balance.cancel()
      balance.hold(0)
    }
  }

  get #needsInput(): boolean {
    return this.input.heldBytes < (this.#requests[0]?.bytes ?? 0)
  }

  #send(): boolean {
    if (this.habit === 'disconnects' && this.#unsentBytes === this.#stopsAt) this.close()
    const bytes = Math.min(this.input.reservedBytes, this.#unsentBytes - this.#stopsAt)
    if (bytes === 0) return this.isClosed
    this.#unsentBytes -= bytes
    this.input.add(bytes)
    return this.#advance()
  }

  #read(): boolean {
    const isReading = this.habit !== 'never reads' && (this.habit !== 'reads late' || this.#unsentBytes === 0)
    if (!isReading || this.output.heldBytes === 0) return false
    this.output.add(-Math.min(this.output.heldBytes, 2 * readBytes))
    return this.#advance()
  }

  #advance(): true {
    this.#progress++
    this.#isAwake = true
    return true
  }

  #work(): void {
    const { input, output } = this
    this.#isAwake = false
    for (let next = this.#requests[0]; next && !this.#needsInput; next = this.#requests[0]) {
      if (output.heldBytes > highWaterBytes || !(input.hasOverdraft || output.reserve(next.replyBytes))) break
      output.add(next.replyBytes)
      output.cancel()
      this.#requests.shift()
      input.add(-next.bytes)
    }
    const [next] = this.#requests
    const isOutputFull = output.heldBytes > highWaterBytes
    if (next === undefined && output.heldBytes === 0) this.close()
    else if (isOutputFull && this.#unsentBytes > 0) input.reserve(readBytes, 'read-ahead')
    else if (next !== undefined && this.#needsInput)
      input.reserve(Math.min(readBytes, next.bytes - input.heldBytes), next.need)
    else input.cancel()
  }
}

/** Runs one interleaving. Returns what went wrong, or else which rare paths it has taken. */
function interleave(seed: number): string | { readonly hasWaited: boolean; readonly hasEvicted: boolean } {
  let state = seed
  const below = (bound: number): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((state / 2 ** 32) * bound)
  }
  const [bytesMax, overdraftBytes] = [(64 + below(256)) * kib, (64 + below(256)) * kib]
  const [input, output] = [new Account(bytesMax, overdraftBytes), new Account(bytesMax, overdraftBytes)]
  const clients = Array.from({ length: 2 + below(14) }, () => new Modelled(input, output, below))
  const connectionBytesMax = 3 * requestsMax * valueBytesMax
  let hasWaited = false
  for (let idleMs = 0; idleMs <= 2 * stalledMs;) {
    const first = below(clients.length)
    const prefersReading = below(2) === 0
    const hasMoved = clients.some((_, at) => clients[(first + at) % clients.length]?.step(prefersReading))
    hasWaited ||= input.waiting.size + output.waiting.size > 0
    idleMs = hasMoved ? 0 : idleMs + tickMs
    if (!hasMoved) for (const account of [input, output]) account.tick()

    const sharedBytes = clients
      .filter((client) => !client.input.hasOverdraft)
      .reduce((sum, client) => sum + Math.max(0, client.input.heldBytes - allowanceBytes), 0)
    const overdrafts = [...input.overdrafts.keys()].map(({ heldBytes }) => heldBytes).sort((a, b) => a - b)
    if (sharedBytes > bytesMax || overdrafts.length > overdraftsMax)
      return `${sharedBytes} bytes in ${overdrafts.length} overdrafts`
    // An overdraft begins with what the connection had in the shared memory.
    if ((overdrafts.at(-2) ?? 0) > Math.max(overdraftBytes, valueBytesMax + readBytes, bytesMax + allowanceBytes))
      return `two oversized overdrafts: ${overdrafts}`
    if ((overdrafts.at(-1) ?? 0) > connectionBytesMax) return `an overdraft of ${overdrafts.at(-1)} bytes`
  }
  for (const { habit, isClosed, wasEvicted, input, output } of clients) {
    if (habit === 'prompt' && wasEvicted) return 'a prompt client was disconnected'
    if (!isClosed && habit !== 'stalls' && habit !== 'never reads') return `a client that ${habit} waits forever`
    if (input.isWaiting && habit === 'stalls') return 'a client waits for input memory forever'
    if (output.isWaiting) return 'a client waits for output memory forever'
  }
  for (const client of clients) client.close()
  const isEmpty = ({ sharedBytes, overdrafts, waiting, debtors }: Account) =>
    sharedBytes === 0 && overdrafts.size + waiting.size + debtors.size === 0
  if (!isEmpty(input) || !isEmpty(output)) return 'memory has leaked'
  return { hasWaited, hasEvicted: clients.some(({ wasEvicted }) => wasEvicted) }
}

test('in 10,000 interleavings of clients that send, stall, read late and disconnect, the bound holds and all waits end', async (t) => {
  const results = Array.from({ length: 10_000 }, (_, seed) => interleave(seed))
  const faults = results.flatMap((result, seed) => (typeof result === 'string' ? `seed ${seed}: ${result}` : []))
  t.strictSame(faults.slice(0, 10), [], `${faults.length} interleavings failed`)
  const ends = results.filter((result) => typeof result !== 'string')
  t.ok(ends.filter(({ hasWaited }) => hasWaited).length > 3_000, 'in many of them, connections wait')
  t.ok(ends.filter(({ hasEvicted }) => hasEvicted).length > 1_000, 'in many of them, a stalled client is closed')
})
