/** The Redis port's number of open connections, and its counters since the start. */
export interface RespStats {
  readonly connections: number
  readonly acceptedConnections: number
  readonly refusedConnections: number
  readonly commands: number
  readonly errors: number
  readonly refusedCommands: Readonly<Record<string, number>>
}
