/**
 * The state of one Redis client. It checks each request, and then prepares it for execution or, inside `MULTI`, queues
 * it.
 */
import { longKeyBytesMax } from '@ringhold/sdk/internal/protocol'
import { checkArity } from '../operations/table.ts'
import { CommandError, oversizedMessage } from '../operations/wire/errors.ts'
import type { Protocol } from '../operations/wire/reply.ts'
import type { Request } from '../operations/wire/request.ts'
import type { Access } from './access.ts'
import { Call, type ClientState, type RedisCommand, type Transaction } from './commands/command.ts'
import { cachesOfCall, defaultDatabase } from './commands/databases.ts'
import { workOf } from './commands/each-key.ts'
import { asOneCall } from './commands/group-calls.ts'
import { changesSubscriptions, checkChannels, checkMode } from './commands/pubsub.ts'
import { distinctArguments, withoutRepeatedOptions } from './commands/repeated-options.ts'
import { type Sliced, sliced } from './commands/sliced.ts'
import { commandOf, findCommand } from './commands/table.ts'
import { abort, enqueue } from './commands/transactions.ts'
import type { Backend } from './execution/backend.ts'
import { withKey } from './execution/oversized.ts'
import { errorReplyOf, type Work } from './execution/steps.ts'
import { RequestBuffers } from './request-buffers.ts'
import { HttpRequestError } from './wire/errors.ts'

export interface ClientOptions
  extends Pick<ClientState, 'record' | 'backend' | 'facts' | 'unreadiness' | 'workingMemory' | 'subscriptions'> {
  readonly access: Access
}

export class Client implements ClientState {
  readonly record: ClientState['record']
  readonly backend: Backend
  readonly access: Access
  readonly facts: ClientState['facts']
  readonly unreadiness: ClientState['unreadiness']
  readonly workingMemory: ClientState['workingMemory']
  readonly subscriptions: ClientState['subscriptions']
  readonly buffers = new RequestBuffers()
  database = defaultDatabase
  libraryName = ''
  libraryVersion = ''
  protocol: Protocol = 2
  transaction: Transaction | undefined = undefined
  watch: ClientState['watch'] = undefined
  isQuitting = false
  hasUsedCache = false

  constructor({ record, backend, access, facts, unreadiness, workingMemory, subscriptions }: ClientOptions) {
    this.record = record
    record.redis = this
    this.backend = backend
    this.access = access
    this.facts = facts
    this.unreadiness = unreadiness
    this.workingMemory = workingMemory
    this.subscriptions = subscriptions
  }

  get isInSubscriberMode(): boolean {
    return this.subscriptions.count > 0 && this.protocol === 2
  }

  get queuedCommands(): number {
    return this.transaction === undefined ? -1 : (this.transaction.calls?.length ?? 0)
  }

  /**
   * Returns the steps that execute a request, or its reply if that is already known, as for an error. Returns
   * undefined if the request must wait for the rate limit or for the confirmation of a subscription, and be dispatched
   * again. Throws only an HttpRequestError.
   */
  dispatch(request: Request): Work | undefined {
    const { transaction } = this
    let command: RedisCommand | undefined
    try {
      command = commandOf(request)
      this.record.lastCommand = command.name
      checkArity(command, request)
      if (this.subscriptions.isChanging && !changesSubscriptions(command)) return undefined
      if (!command.isOpen) this.access.checkAuthenticated()
      if (command.pubsub !== undefined || this.isInSubscriberMode) checkMode(command, this)
      const call = new Call(command, request, this, transaction?.database ?? this.database)
      if (!this.#admits(call)) return undefined
      return request.count > distinctArguments && command.keys === 'first' && !command.isVariadic
        ? this.#startShortened(call)
        : this.#start(call)
    } catch (error) {
      if (error instanceof HttpRequestError) throw error
      const reply = errorReplyOf(error, this.backend)
      if (transaction !== undefined) abort(transaction)
      if (command?.name !== 'exec' || !this.access.isAuthenticated) return reply
      this.transaction = undefined
      this.watch = undefined
      return new CommandError(`EXECABORT Transaction discarded because of: ${reply.message.replace(/^ERR /, '')}`)
    }
  }

  /**
   * Returns the reply to a request that begins with `head`, and that the parser has refused as too large. It counts as
   * a message, or as a write to the command's key if that has exactly one.
   */
  oversizedReplyOf(error: CommandError, head: Request): CommandError {
    const command = findCommand(head)
    if (command?.pubsub === 'publish') return new CommandError(error.message, oversizedMessage)
    if (command?.keys !== 'first') return error
    return withKey(error, new Call(command, head, this, this.transaction?.database ?? this.database).key())
  }

  #start(given: Call): Work {
    const { transaction } = this
    const call = asOneCall(given)
    return transaction === undefined || call.command.isImmediate ? workOf(call) : enqueue(transaction, call)
  }

  #startShortened(call: Call): Work {
    return sliced(() => this.#shortened(call))(call)
  }

  *#shortened(call: Call): Sliced<Work> {
    const request = yield* withoutRepeatedOptions(call)
    // The buffer of the original request is freed only when the transaction ends.
    if (this.transaction?.calls !== undefined && call.request.isTransient)
      this.transaction.memoryBytes += call.request.to(call.request.count - 1)
    try {
      return this.#start(new Call(call.command, request, this, call.database))
    } catch (error) {
      if (this.transaction !== undefined) abort(this.transaction)
      throw error
    }
  }

  /**
   * Returns whether the rate limit lets a call run now. Throws if the client lacks permission or a key is too long. All
   * keys are checked before any is changed, so that a refused command has no effect.
   */
  #admits(call: Call): boolean {
    const { command, request, keyStep } = call
    const { access: type } = command
    if (type === undefined && command.pubsub === undefined) return true
    this.hasUsedCache = true
    if (type === undefined) return this.access.isUnrestricted || this.access.admits(checkChannels(call))
    if (keyStep > 0 && request.memoryBytes > longKeyBytesMax) checkKeyLengths(call)
    if (this.access.isUnrestricted) return true
    if (keyStep > 0) {
      this.access.check({ type, cache: call.cache })
      return this.access.admits(Math.ceil((request.count - 1) / keyStep))
    }
    const caches = cachesOfCall(call)
    for (const cache of caches) this.access.check({ type, cache })
    return this.access.admits(caches.length)
  }
}

function checkKeyLengths({ request, keyStep }: Call): void {
  for (let index = 1; index < request.count; index += keyStep) {
    if (request.lengthOf(index) <= longKeyBytesMax) continue
    const detail = `the key has ${request.lengthOf(index)} bytes, but the limit is ${longKeyBytesMax}`
    throw new CommandError(`ERR RINGHOLD_BAD_KEY: ${detail}`)
  }
}
