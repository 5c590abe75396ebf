/** The definition of a Redis command, and the client state and arguments that it runs with. */

import type { AccessRequest } from '../../auth/principal.ts'
import { groupsByHashTag, valueBytesMaxOf } from '../../config/caches.ts'
import type { ClientRecord } from '../../observability/client-list.ts'
import type { Unreadiness } from '../../observability/health.ts'
import type { SlowEntry } from '../../observability/slow-log.ts'
import type { Command } from '../../operations/command.ts'
import { notAnInteger } from '../../operations/wire/errors.ts'
import type { Protocol } from '../../operations/wire/reply.ts'
import type { Request } from '../../operations/wire/request.ts'
import type { Access } from '../access.ts'
import type { Backend } from '../execution/backend.ts'
import { Key } from '../execution/key.ts'
import type { KeyStep } from '../execution/key-steps.ts'
import type { Work } from '../execution/steps.ts'
import type { WatchedEntry } from '../execution/watching.ts'
import type { RespSubscriptions } from '../subscriptions.ts'
import { groupKeyOf } from './group-keys.ts'
import type { QueuedCalls } from './queued-calls.ts'

/**
 * A command of the Redis port. It is either a command on data (operations/command.ts), or one that needs the client's
 * connection. A subcommand's name has the form `client|id`.
 */
export interface RedisCommand extends Command {
  /** What the command does with channels, which decides on the permission that it needs. */
  readonly pubsub?: 'publish' | 'subscribe' | 'psubscribe' | 'unsubscribe' | 'inspect'
  /** Whether a client may run the command before it has authenticated. */
  readonly isOpen?: boolean
  /** Whether the command runs at once inside `MULTI`, instead of being queued. */
  readonly isImmediate?: boolean
  readonly subcommands?: readonly RedisCommand[]
  /**
   * Runs the command on the client's node, and returns its reply or the steps to execute. A command has either this or
   * `apply`. Like `plain`, it throws a CommandError or a RingholdError to refuse the command.
   */
  readonly run?: ((call: Call) => Work) | undefined
  /**
   * The fast path for a command that is not batched with others. Returns a step that runs it as Ringhold's own get, set
   * or delete on the key in argument `keyAt`, or undefined if its options need `apply`.
   */
  readonly plain?: ((call: Call, key: Key, keyAt: number) => KeyStep | undefined) | undefined
}

/** The statistics and settings that `INFO` and `CONFIG GET` report. */
export interface ServerInfo {
  readonly release: string
  readonly fleet: string
  readonly runId: string
  readonly port: number
  readonly uptimeMs: number
  readonly connections: number
  readonly connectionsMax: number
  readonly acceptedConnections: number
  readonly refusedConnections: number
  readonly commands: number
  readonly errors: number
  readonly hits: number
  readonly misses: number
  readonly bytes: number
  readonly bytesMax: number
  readonly evictions: number
  readonly expirations: number
  readonly channels: number
  readonly patterns: number
  readonly subscribers: number
  readonly closedSubscribers: number
  readonly caches: ReadonlyMap<string, { readonly entries: number; readonly replicas: number }>
}

/** What `SELECT` chooses: a cache, and how the connection's keys are stored in it. */
export interface Database {
  readonly cache: string
  /** Whether keys are grouped by hash tag even if the cache does not have the setting `groupByHashTag`. */
  readonly alwaysGroups: boolean
}

export function isSameDatabase(one: Database, other: Database | undefined): boolean {
  return one.cache === other?.cache && one.alwaysGroups === other.alwaysGroups
}

/** The state of a connection, which commands read and change. */
export interface ClientState {
  /** The connection's entry in the client list, which has its id and its name. */
  readonly record: ClientRecord
  readonly backend: Backend
  /** The selected database. */
  database: Database
  libraryName: string
  libraryVersion: string
  protocol: Protocol
  /** The commands that have been queued since `MULTI`, or undefined outside of it. */
  transaction: Transaction | undefined
  watch: WatchedEntry | undefined
  readonly subscriptions: RespSubscriptions
  /** Whether the connection has subscriptions in RESP2, which leaves it only a few commands. */
  readonly isInSubscriberMode: boolean
  /** Frees a buffer from `allocateManual` once the current request or transaction has been answered. */
  readonly buffers: { add(bytes: Uint8Array): void }
  /** Whether the connection closes once the commands so far have been answered. */
  isQuitting: boolean
  readonly access: Pick<Access, 'mayUseChannel' | 'checkChannel' | 'publisher'> & {
    readonly isAuthenticated: boolean
    /** Whether the node has authentication turned off. */
    readonly isUnrestricted: boolean
    /**
     * Authenticates the connection with an access token. If the node does not accept it, returns false and changes
     * nothing.
     */
    authenticate(token: string): boolean
    reset(): void
    allows(access: AccessRequest): boolean
    /** Throws RINGHOLD_FORBIDDEN unless the client has the permission for an operation. */
    check(access: AccessRequest): void
    /** Throws RINGHOLD_FORBIDDEN unless the client has the admin permission for the whole node. */
    checkAdmin(action: string): void
    /** Returns the part of the slow log that the client may see. */
    visible(entries: readonly SlowEntry[]): SlowEntry[]
    /** Writes the clearing of a cache to the audit log. */
    auditClear(cache: string): void
  }
  readonly facts: () => ServerInfo
  readonly unreadiness: () => Unreadiness
  /** Whether the client has used a cache or a channel. This tells applications from health checkers. */
  readonly hasUsedCache: boolean
  /** Sets the memory that a command such as `KEYS` holds. `grow` resolves when the input account allows that much. */
  readonly workingMemory: { grow(bytes: number, need?: 'request'): Promise<void>; shrink(bytes: number): void }
}

export interface Transaction {
  /** The queued commands, or undefined once the transaction has been aborted. */
  calls: QueuedCalls | undefined
  /** The database that the next queued command will use. A `SELECT` inside the transaction changes it. */
  database: Database
  memoryBytes: number
  /** Whether a command was refused instead of being queued. `EXEC` then runs nothing. */
  isAborted: boolean
}

/** One invocation of a command. */
export class Call {
  readonly command: RedisCommand
  readonly request: Request
  readonly client: ClientState
  readonly database: Database

  constructor(command: RedisCommand, request: Request, client: ClientState, database: Database) {
    this.command = command
    this.request = request
    this.client = client
    this.database = database
  }

  get cache(): string {
    return this.database.cache
  }

  /** Whether the keys of one hash tag are stored in one entry. */
  get hasGroups(): boolean {
    return this.database.alwaysGroups || groupsByHashTag(this.client.backend.caches, this.cache)
  }

  /**
   * The distance between two keys in the arguments, such as 2 for `MSET`. The first key has index 1. It is 0 if the
   * command has no keys.
   */
  get keyStep(): number {
    const { keys } = this.command
    return keys === undefined ? 0 : keys === 'first' ? this.request.count : keys === 'all' ? 1 : 2
  }

  get valueBytesMax(): number {
    return valueBytesMaxOf(this.client.backend.caches, this.cache)
  }

  /** Returns the stored key for an argument. For a member of a group, that is the key of the group. */
  key(index = 1): Key {
    const { request, cache } = this
    const { backend } = this.client
    const key =
      (this.hasGroups ? groupKeyOf(cache, request.view(index)) : undefined) ??
      (request.isTransient
        ? new Key(cache, request.view(index), 0, request.lengthOf(index))
        : new Key(cache, request.bytes, request.from(index), request.to(index)))
    key.token = backend.tokenOf(key)
    return key
  }

  /** Returns an argument as a signed 64-bit integer, or throws Redis' error. */
  integer(index: number): bigint {
    const integer = this.request.integer(index)
    if (integer === undefined) throw notAnInteger()
    return integer
  }
}
