/** The parts of a client's pub/sub that the adapters need and that are not public. */

export interface AdapterAccess {
  /** The client's `timeoutMs`. */
  readonly timeoutMs: number
  /** Emits a retryable error as the client's `error` event, as for a call that fails open. Throws any other error. */
  failOpen(error: unknown): void
  /** Resolves to whether all nodes answer the client's node, so that a count of receivers covers the whole fleet. */
  isFleetAnswering(): Promise<boolean>
}

/** A registered symbol, because an application can load the client as an ES module and an adapter as CommonJS. */
const key = Symbol.for('ringhold.adapterAccess')

/** Marks the options of a message that an adapter can do without. It rejects at once in a known outage. */
export const optional: unique symbol = Symbol.for('ringhold.optional')

export function grantAdapterAccess(client: object, value: AdapterAccess): void {
  Object.defineProperty(client, key, { value })
}

export function adapterAccessOf(client: object): AdapterAccess {
  return (client as { [key]: AdapterAccess })[key]
}
