import type { Command, OutcomeOf } from './protocol/index.ts'

/** Converts the outcome of a command into the result that the caller receives. */
export interface ResultDecoder<C extends Command, R> {
  /** Converts the node's reply to the value that the application gets. An error thrown here rejects the call. */
  readonly read: (outcome: OutcomeOf<C>, command: C) => R
  /** The result to return if the fleet is unreachable and the call fails open. */
  readonly whenUnreachable: R
  /** The result to return instead if the call fails open because its key is busy. Default: `whenUnreachable`. */
  readonly whenKeyBusy?: R | undefined
}

/**
 * Marks the result of an increment that failed open because its key is busy, so that the rate limit adapters can deny.
 * The symbol is registered, because an application can load the client as an ES module and an adapter as CommonJS.
 */
export const keyBusyMark: unique symbol = Symbol.for('ringhold.keyBusy')

/** The wait that a limiter reports when it denies because its key is busy. It is the shortest `Retry-After`. */
export const keyBusyRetryMs = 1_000
