/**
 * The state of one Redis client. It checks each request, and then prepares it for execution or, inside `MULTI`, queues
 * it.
 */
import { longKeyBytesMax, RingholdError } from '@ringhold/sdk/protocol'
import type { Overload } from '../net/load-shedding.ts'
import type { Access } from './access.ts'
import { Call, type ClientState, type Command, type ServerInfo, type Transaction } from './commands/command.ts'
import { cachesOf, databases } from './commands/databases.ts'
import { checkArity, commandOf } from './commands/table.ts'
import { abort, enqueue, workOf } from './commands/transactions.ts'
import type { Backend } from './execution/backend.ts'
import { errorReplyOf, type Work } from './execution/steps.ts'
import { CommandError, commandErrorOf, HttpRequestError } from './wire/errors.ts'
import type { Protocol } from './wire/reply.ts'
import type { Request } from './wire/request.ts'

/** The reply to commands that are shed. One instance is shared, because an overloaded node sheds many. */
const overloaded = commandErrorOf(new RingholdError('RINGHOLD_OVERLOADED', { detail: 'the node is overloaded' }))

export interface ClientOptions {
  readonly id: number
  readonly backend: Backend
  readonly access: Access
  readonly overload: Pick<Overload, 'sheds'>
  readonly facts: () => ServerInfo
}

export class Client implements ClientState {
  readonly id: number
  readonly backend: Backend
  readonly access: Access
  readonly facts: () => ServerInfo
  cache = databases[0] as string
  name: string | undefined = undefined
  protocol: Protocol = 2
  transaction: Transaction | undefined = undefined
  isQuitting = false
  readonly #overload: Pick<Overload, 'sheds'>

  constructor({ id, backend, access, overload, facts }: ClientOptions) {
    this.id = id
    this.backend = backend
    this.access = access
    this.facts = facts
    this.#overload = overload
  }

  /**
   * Returns the steps that execute a request, or its reply if that is already known, as for an error. Throws only an
   * HttpRequestError.
   */
  dispatch(request: Request): Work {
    const { transaction } = this
    let command: Command | undefined
    try {
      command = commandOf(request)
      checkArity(command, request)
      if (!command.isOpen) this.access.checkAuthenticated()
      const call = new Call(command, request, this, transaction?.cache ?? this.cache)
      this.#admit(call)
      return transaction === undefined || command.isImmediate ? workOf(call) : enqueue(transaction, call)
    } catch (error) {
      if (error instanceof HttpRequestError) throw error
      const reply = errorReplyOf(error, this.backend)
      if (transaction !== undefined) abort(transaction)
      if (command?.name !== 'exec' || !this.access.isAuthenticated) return reply
      this.transaction = undefined
      return new CommandError(`EXECABORT Transaction discarded because of: ${reply.message.replace(/^ERR /, '')}`)
    }
  }

  /**
   * Throws if the node is overloaded, the client lacks permission or exceeds its rate limit, or a key is too long. All
   * keys are checked before any is changed, so that a refused command has no effect.
   */
  #admit(call: Call): void {
    const { command, request, cache, keyStep } = call
    const { access: type } = command
    if (type === undefined) return
    if (this.#overload.sheds()) throw overloaded
    if (keyStep === 0) for (const cache of cachesOf(call)) this.access.check({ type, cache })
    for (let index = 1; keyStep > 0 && index < request.count; index += keyStep) {
      if (!this.access.isUnrestricted) this.access.check({ type, cache })
      if (request.lengthOf(index) <= longKeyBytesMax) continue
      const detail = `the key has ${request.lengthOf(index)} bytes, but the limit is ${longKeyBytesMax}`
      throw new CommandError(`ERR RINGHOLD_BAD_KEY: ${detail}`)
    }
  }
}
