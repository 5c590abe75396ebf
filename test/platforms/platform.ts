import type { Bridge } from './machines.ts'

/** A model of a hosted platform. Its methods do what the commands in deploy/README.md do. */
export interface Platform {
  readonly bridge: Bridge
  /** The URL that applications get. */
  readonly url: string
  /** Creates the credentials and three nodes, and resolves with the access tokens. */
  deploy(): Promise<{ readonly app: string; readonly operator: string }>
  /** Replaces every node, as an upgrade does. */
  redeploy(): Promise<void>
  removeOne(): Promise<void>
}
