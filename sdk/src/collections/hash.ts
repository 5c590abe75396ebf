/** The handle of a hash. */

import type { CacheContext } from '../cache-context.ts'
import { type CallOptions, noOptions } from '../call-options.ts'
import { badOption } from '../protocol/bad-option.ts'
import { quoted } from '../protocol/element-names.ts'
import { RingholdError } from '../protocol/index.ts'
import { bindContext, currentContext, ofListener } from '../time/async-context.ts'
import {
  type ChangeOptions,
  type ChangeResult,
  Collection,
  type CollectionOptions,
  namesOf,
  pairsOf,
} from './collection.ts'
import {
  checkFieldTypes,
  decodeField,
  encodeField,
  type FieldType,
  type FieldTypes,
  hasSchema,
  typeOfField,
} from './field-types.ts'
import { sendRead } from './send.ts'

type NameIn<Fields> = keyof Fields & string
type NumberField<Fields> = { [Field in keyof Fields]: number extends Fields[Field] ? Field : never }[keyof Fields]
/** Any declared field may be missing. */
type Stored<Fields> = string extends keyof Fields ? Fields : Partial<Fields>

/**
 * A key with named fields, which Redis clients see as a hash. Each call is one atomic step at the key's coordinator. A
 * missing key reads as empty, and a key of another type rejects with RINGHOLD_NOT_A_HASH. A stored field that does not
 * have its declared type counts as missing, and is emitted as `error`.
 *
 * If the types are given by field, `get`, `set` and `increment` reject with RINGHOLD_BAD_OPTION for any other field.
 */
export class Hash<Fields = Record<string, string>, Input = Fields, Counter = NumberField<Fields>> {
  readonly #collection: Collection
  readonly #types: FieldTypes

  /** @internal Use `cache.hash(key)`. */
  constructor(context: CacheContext, key: unknown, types: unknown = 'string', defaults: CollectionOptions = noOptions) {
    checkFieldTypes(types)
    this.#collection = new Collection(context, key, defaults)
    this.#types = types
  }

  /** Returns the value of a field, or undefined if it is missing. */
  async get<Field extends NameIn<Fields>>(
    field: Field,
    options: CallOptions = noOptions,
  ): Promise<Fields[Field] | undefined> {
    return await this.#collection.send('hash.get', () => {
      const type = this.#typeOf(field)
      const convert = (stored: string | Uint8Array | undefined) =>
        stored === undefined ? undefined : (this.#decode(type, field, stored) as Fields[Field] | undefined)
      return sendRead(
        this.#collection.call(options),
        { type: 'hash.get', name: field },
        readerOf(type, convert),
        undefined,
      )
    })
  }

  /** Returns all fields as an object. If the handle declares its fields by name, it leaves out any others. */
  async getAll(options: CallOptions = noOptions): Promise<Stored<Fields>> {
    return await this.#collection.send('hash.getAll', () => {
      const convert = (fields: ReadonlyMap<string, string | Uint8Array>) => {
        const decoded: [string, unknown][] = []
        for (const [field, stored] of fields) {
          const type = typeOfField(this.#types, field)
          const value = type && this.#decode(type, field, stored)
          if (value !== undefined) decoded.push([field, value])
        }
        // This makes even a field named `__proto__` an own property.
        return Object.fromEntries(decoded)
      }
      return sendRead(
        this.#collection.call(options),
        { type: 'hash.getAll' },
        readerOf(this.#types, convert),
        {},
      ) as Promise<Stored<Fields>>
    })
  }

  /** Sets the given fields and keeps the others. It skips undefined values. `added` counts the new fields. */
  async set(
    fields: { readonly [Field in keyof Input]?: Input[Field] | undefined },
    options: ChangeOptions = noOptions,
  ): Promise<ChangeResult<{ readonly added: number }>> {
    return await this.#collection.send('hash.set', () => {
      const given = pairsOf(fields, 'the fields').filter(([, value]) => value !== undefined)
      const names = given.map(([field]) => field)
      const { target } = this.#collection.context
      const values = given.map(([field, value]) => encodeField(this.#typeOf(field), field, value, target))
      return this.#collection.change('hash.set', { names, values }, options)
    })
  }

  /**
   * Adds to a field of the type 'number', which starts at 0, and returns its new `value`. `by` may be negative or a
   * fraction. Rejects with RINGHOLD_NOT_A_NUMBER if the field holds something else, and with RINGHOLD_OUT_OF_RANGE if
   * the result would be beyond `Number.MAX_SAFE_INTEGER`.
   */
  async increment(
    field: Counter & string,
    by = 1,
    options: ChangeOptions = noOptions,
  ): Promise<ChangeResult<{ readonly value: number }>> {
    return await this.#collection.send('hash.increment', () => {
      // The coordinator cannot apply a schema, so the sum could make the field invalid.
      if (typeof this.#typeOf(field) !== 'string')
        throw badOption(`the field ${quoted(String(field))} has a schema; give it the type 'number' to increment it`)
      return this.#collection.change('hash.increment', { name: field, by }, options)
    })
  }

  /** Removes one field or several, and deletes the key with the last one. `removed` counts those that existed. */
  async remove(
    fields: NameIn<Fields> | (Iterable<NameIn<Fields>> & object),
    options: ChangeOptions = noOptions,
  ): Promise<ChangeResult<{ readonly removed: number }>> {
    return await this.#collection.send('hash.remove', () =>
      this.#collection.change('hash.remove', { names: namesOf(fields, 'the fields') }, options),
    )
  }

  #typeOf(field: string): FieldType {
    const type = typeOfField(this.#types, field)
    if (type !== undefined) return type
    const declared = Object.keys(this.#types).join(', ')
    throw badOption(`the hash has no type for the field ${quoted(String(field))}; its fields are ${declared}`)
  }

  #decode(type: FieldType, field: string, stored: string | Uint8Array): unknown {
    const { context, key } = this.#collection
    const decoded = decodeField(type, stored, context.target.codec)
    if ('value' in decoded) return decoded.value
    const detail = `the stored field ${quoted(String(field))} of the key ${quoted(key)} ${decoded.fault}`
    const advice = 'It counts as missing. That is expected after its type has changed.'
    context.engine.events.report(
      new RingholdError('RINGHOLD_BAD_VALUE', { detail, advice, cause: decoded.cause }),
      decoded.isLasting,
      hasSchema(type) ? currentContext : ofListener,
    )
    return undefined
  }
}

/** Returns `convert`, bound to the call's async context if it runs code of the application. */
function readerOf<Stored, Result>(types: FieldTypes, convert: (stored: Stored) => Result): (stored: Stored) => Result {
  return hasSchema(types) ? bindContext(convert) : convert
}
