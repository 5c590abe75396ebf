/**
 * Applies a cache's schema to the values that it reads and writes.
 *
 *       write    input ─► encode ─┬─► stored as it is
 *                                 └─► decode ─► schema ─► rejects the call if it is invalid
 *       read     stored ─► decode ─► schema ─► output, or a miss if it is invalid
 *
 * The cache stores the schema's input, because a transformed value need not be a valid input again. A write is checked
 * in the form in which it would be read, so a value that the codec does not preserve fails at once, instead of being a
 * miss forever.
 */
import { type RejectedCall, rejectionOf } from '../call/failed-calls.ts'
import type { CallOptions } from '../call-options.ts'
import { type Codec, copyOfEncoded, type Encoded } from '../codecs/codec.ts'
import type { FeatureEngine } from '../engine.ts'
import { RingholdError, unmarkedType } from '../protocol/index.ts'
import { type Entry, type Lookup, RingholdPartialError } from '../results.ts'
import { untilDeadline } from '../time/aborts.ts'
import { checkSchema, type SchemaResult, type StandardSchema, summaryOf } from './standard-schema.ts'

/** The schema's output for a value, or the reason why it has none. */
export type Verdict = { readonly output: unknown; readonly error?: undefined } | { readonly error: RingholdError }

/** A value in its stored form, such as a set command. */
export type StoredForm = Encoded & { readonly key: string }

const advice = {
  read: 'It counts as a miss. That is expected after the schema has changed.',
  write:
    'Nothing was stored. The schema sees the value as it is read back, so without the typedJson codec a Date is a string.',
}

export class Validator {
  readonly schema: StandardSchema
  readonly #standard: StandardSchema['~standard']
  readonly #engine: FeatureEngine
  readonly #codec: Codec | undefined
  readonly #timeoutMs: number
  readonly #cache: string

  /** Throws RINGHOLD_BAD_OPTION unless `schema` is a Standard Schema. */
  constructor(
    engine: FeatureEngine,
    schema: unknown,
    cache: { readonly name: string; readonly codec: Codec | undefined; readonly timeoutMs: number },
  ) {
    checkSchema(schema)
    this.schema = schema
    this.#standard = schema['~standard']
    this.#engine = engine
    this.#cache = cache.name
    this.#codec = cache.codec
    this.#timeoutMs = cache.timeoutMs
  }

  /**
   * Returns the outputs for values that were read. An invalid value becomes undefined, and is emitted as `error` unless
   * it is null, with which a loader says "not found".
   */
  async outputsOf(keys: readonly string[], values: readonly unknown[], call: CallOptions): Promise<unknown[]> {
    const pending = values.map((value, at) =>
      value === undefined ? { output: undefined } : this.#judge(keys[at] as string, () => value, 'read'),
    )
    return (await this.#all(pending, call)).map((verdict, at) => {
      if (verdict.error === undefined) return verdict.output
      if (values[at] !== null) this.#engine.events.report(verdict.error)
      return undefined
    })
  }

  /** Validates the result of a read. `close` waits for the read and the validation as one call. */
  value<T>(
    key: string,
    read: Promise<T | undefined>,
    call: CallOptions,
    command: RejectedCall['command'] = 'get',
  ): Promise<T | undefined> {
    return this.#engine.calls.wholeCalls.run(async () => {
      try {
        return (await this.#countedOutputsOf([key], [await read], call))[0] as T | undefined
      } catch (error) {
        throw rejectionOf(error, { command, cache: this.#cache, key, options: call })
      }
    })
  }

  async entry<T>(key: string, read: Promise<Entry<T> | undefined>, call: CallOptions): Promise<Entry<T> | undefined> {
    const stored = read.then((entry) => entry?.value)
    const value = await this.value(key, stored, call)
    return value === undefined ? undefined : { ...((await read) as Entry<T>), value }
  }

  async lookup<T>(key: string, read: Promise<Lookup<T>>, call: CallOptions): Promise<Lookup<T>> {
    const stored = read.then((lookup) => (lookup.found ? lookup.value : undefined))
    const value = await this.value(key, stored, call)
    const lookup = await read
    if (!lookup.found) return lookup
    return value === undefined ? { found: false, reason: undefined } : { ...lookup, value }
  }

  /** Validates the result of a multi-key read, or the values in its RINGHOLD_PARTIAL error. */
  values<T>(keys: readonly string[], read: Promise<T[]>, call: CallOptions): Promise<T[]> {
    return this.#engine.calls.wholeCalls.run(async () => {
      const values = await read.catch(async (error) => {
        if (!(error instanceof RingholdPartialError)) throw error
        throw new RingholdPartialError(error.failures, await this.#countedOutputsOf(keys, error.values, call))
      })
      return (await this.#countedOutputsOf(keys, values, call)) as T[]
    })
  }

  /** Validates values that are about to be stored. The result is a promise only if the schema returns one. */
  verdictsOf(writes: readonly StoredForm[], call: CallOptions): Verdict[] | Promise<Verdict[]> {
    const pending = writes.map(({ key, value, contentType }) =>
      this.#judge(key, () => copyOfEncoded({ value, contentType: unmarkedType(contentType) }, this.#codec), 'write'),
    )
    return this.#all(pending, call)
  }

  /** Throws RINGHOLD_BAD_VALUE if a value is invalid. If the schema is asynchronous, the returned promise rejects. */
  check(writes: readonly StoredForm[], call: CallOptions): Promise<void> | undefined {
    const verdicts = this.verdictsOf(writes, call)
    if (!Array.isArray(verdicts)) return verdicts.then((settled) => settled.forEach(outputOf))
    verdicts.forEach(outputOf)
    return undefined
  }

  /** Returns the output for a value that is about to be stored. Rejects with RINGHOLD_BAD_VALUE. */
  async outputOfWritten(write: StoredForm, call: CallOptions): Promise<unknown> {
    return outputOf((await this.verdictsOf([write], call))[0] as Verdict)
  }

  /** Works like `outputOfWritten`, for a value that has no stored form. */
  async outputOfUnstored(key: string, value: unknown, call: CallOptions): Promise<unknown> {
    return outputOf((await this.#all([this.#judge(key, () => value, 'write')], call))[0] as Verdict)
  }

  /** Works like `outputsOf`, and counts each value that was read as a hit, or as a miss if it has no output. */
  async #countedOutputsOf(keys: readonly string[], values: readonly unknown[], call: CallOptions): Promise<unknown[]> {
    const outputs = await this.outputsOf(keys, values, call)
    const [found, hits] = [countDefined(values), countDefined(outputs)]
    this.#engine.reads.add(hits, found - hits)
    return outputs
  }

  /** Runs the schema on one value. A schema that throws, as a transformation of an old shape may, has rejected it. */
  #judge(key: string, decode: () => unknown, use: keyof typeof advice): Verdict | Promise<Verdict> {
    const rejected = (reason: string, cause: unknown): Verdict => {
      const subject = `the ${use === 'read' ? 'stored ' : ''}value of the key ${JSON.stringify(key.slice(0, 80))}`
      const detail = `${subject} does not match the cache's schema: ${reason}`
      return { error: new RingholdError('RINGHOLD_BAD_VALUE', { detail, advice: advice[use], cause }) }
    }
    const thrown = (cause: unknown) => rejected(cause instanceof Error ? cause.message : String(cause), cause)
    const verdictOf = (result: SchemaResult<unknown>): Verdict =>
      result.issues ? rejected(summaryOf(result.issues), result.issues) : { output: result.value }
    try {
      const result = this.#standard.validate(decode())
      // The promise may come from another realm, as it does in Jest.
      return 'then' in result ? Promise.resolve(result).then(verdictOf).catch(thrown) : verdictOf(result)
    } catch (cause) {
      return thrown(cause)
    }
  }

  #all(verdicts: (Verdict | Promise<Verdict>)[], call: CallOptions): Verdict[] | Promise<Verdict[]> {
    if (!verdicts.some((each) => each instanceof Promise)) return verdicts as Verdict[]
    const { timeoutMs = this.#timeoutMs, signal } = call
    const detail = `the cache's schema did not finish validating within ${timeoutMs} ms`
    return untilDeadline(this.#engine, Promise.all(verdicts), { timeoutMs, signal, detail, executed: 'unknown' })
  }
}

function countDefined(values: readonly unknown[]): number {
  return values.reduce<number>((count, value) => count + Number(value !== undefined), 0)
}

function outputOf(verdict: Verdict): unknown {
  if (verdict.error !== undefined) throw verdict.error
  return verdict.output
}
