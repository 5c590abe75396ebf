import type { Operation, OperationResults, OperationType } from '@ringhold/sdk/internal/protocol'
import type { CacheSettings } from '#node/config/caches.js'
import { operate } from '#node/operations/operate.js'
import { operationCommand, operationResultOf } from '#node/operations/typed/commands.js'
import type { OperationEntry } from '#node/replication/commands/operation.js'
import { contextAt } from '../context.ts'

/** One key on which typed operations run without a node, in virtual time. */
export class TypedKey {
  now = 0
  entry: OperationEntry | undefined
  writes = 0
  readonly #settings: CacheSettings

  constructor(settings: CacheSettings = {}) {
    this.#settings = settings
  }

  run<Type extends OperationType>(operation: Operation<Type> & { readonly type: Type }): OperationResults[Type] {
    const target = { cache: 'default', key: Buffer.from('key') }
    const command = operationCommand(new Map([['default', this.#settings]]), target, operation as Operation)
    if ((this.entry?.expiresAt ?? Number.POSITIVE_INFINITY) <= this.now) this.entry = undefined
    const { isWritten, entry, reply } = operate(command.operation as Uint8Array, this.entry, contextAt(this.now))
    if (isWritten) {
      this.writes++
      this.entry = entry && {
        value: entry.value,
        valueBytes: entry.valueBytes,
        contentType: entry.contentType,
        expiresAt: entry.expiresAt,
        tags: entry.tags,
      }
    }
    return operationResultOf<Type>(operation, {
      type: 'hit',
      value: reply,
      contentType: '',
      version: Number(isWritten),
    })
  }
}
