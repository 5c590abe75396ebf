/**
 * Records each operation's request, timing and result as the client saw them. Times are milliseconds on the monotonic
 * clock.
 */
import { Ringhold, RingholdError } from '@ringhold/sdk'

export interface Operation {
  readonly kind: 'set' | 'get' | 'delete'
  readonly key: string
  /** The scheduled start time, the actual start time and the end time. */
  readonly dueMs: number
  readonly beganMs: number
  readonly endedMs: number
  /** 'failed' means that the operation was not executed. 'unknown' means that it may have been executed. */
  readonly result: 'done' | 'failed' | 'unknown'
  /** The value that was written or read. Undefined for a miss or a delete. */
  readonly value: string | undefined
  readonly version: number | undefined
  /** How many nodes confirmed a write. */
  readonly copies: number | undefined
  /** The error code and detail of an unsuccessful operation. The detail names the node and the cause. */
  readonly code: string | undefined
  readonly detail?: string | undefined
}

interface Observed {
  readonly value: string | undefined
  readonly version?: number | undefined
  readonly copies?: number | undefined
}

interface ErrorInfo {
  readonly code: string
  readonly detail?: string | undefined
}

/** Wraps an SDK client and records every operation with its result. */
export class Client {
  readonly sdk: Ringhold
  readonly operations: Operation[] = []

  constructor(sdk: Ringhold) {
    this.sdk = sdk
  }

  static async connect(nodes: readonly string[], options: Omit<Parameters<typeof Ringhold.connect>[0], 'nodes'> = {}) {
    const sdk = await Ringhold.connect({ nodes: [...nodes], inFlightMax: 100_000, ...options })
    sdk.on('error', () => undefined)
    return new Client(sdk)
  }

  set(key: string, value: string, dueMs = performance.now()): Promise<Operation> {
    return this.#perform({ kind: 'set', key, dueMs }, value, async () => {
      const result = await this.sdk.set(key, value)
      return { value, version: result.version, copies: result.stored ? result.copies : 0 }
    })
  }

  get(key: string, dueMs = performance.now()): Promise<Operation> {
    return this.#perform({ kind: 'get', key, dueMs }, undefined, async () => {
      const entry = await this.sdk.getEntry<string>(key)
      return { value: entry?.value, version: entry?.version }
    })
  }

  delete(key: string, dueMs = performance.now()): Promise<Operation> {
    return this.#perform({ kind: 'delete', key, dueMs }, undefined, async () => {
      await this.sdk.delete(key)
      return { value: undefined }
    })
  }

  async close(): Promise<void> {
    await this.sdk.destroy()
  }

  async #perform(
    about: Pick<Operation, 'kind' | 'key' | 'dueMs'>,
    written: string | undefined,
    run: () => Promise<Observed>,
  ): Promise<Operation> {
    const beganMs = performance.now()
    const ended = (result: Operation['result'], { value, version, copies }: Observed, error?: ErrorInfo) => {
      const endedMs = performance.now()
      const { code, detail } = error ?? {}
      const operation = { ...about, beganMs, endedMs, result, value, version, copies, code, detail }
      this.operations.push(operation)
      return operation
    }
    try {
      return ended('done', await run())
    } catch (error) {
      const executed = error instanceof RingholdError ? error.executed : 'unknown'
      return ended(executed === 'no' ? 'failed' : 'unknown', { value: written }, errorInfoOf(error))
    }
  }
}

function errorInfoOf(error: unknown): ErrorInfo {
  if (!(error instanceof RingholdError)) return { code: String(error) }
  return { code: error.code, detail: error.facts.detail }
}
