/**
 * Keeps the fields that a schema strips through an `update`. During a deploy they belong to the other release of the
 * application, and the update's function cannot return them, because it has never seen them.
 *
 * Fields are found through plain objects only. A schema may reorder an array, so a field could end up on the wrong
 * element. field-marks.ts follows them through the update's function.
 */
import { isDeepStrictEqual } from 'node:util'
import { isPlain } from '../codecs/streams.ts'
import { RingholdError } from '../protocol/index.ts'

type Fields = Record<string, unknown>

export interface StrippedField {
  /** The names that lead to the object that has the field. */
  readonly path: readonly string[]
  readonly name: string
  readonly value: unknown
}

/** How many sets of fields an update tries. Each trial validates the whole value, and the untried fields are dropped. */
export const fieldTrialsMax = 256

/** Returns the fields that the stored value has and the schema's output lacks. */
export function strippedFieldsOf(stored: unknown, output: unknown): StrippedField[] {
  // A codec may preserve cycles.
  const seen = new Set<Fields>()
  const search = (stored: unknown, output: unknown, path: readonly string[]): StrippedField[] => {
    if (!isPlainObject(stored) || !isPlainObject(output) || seen.has(output)) return []
    seen.add(output)
    return Object.entries(stored).flatMap(([name, value]) =>
      Object.hasOwn(output, name) ? search(value, output[name], [...path, name]) : { path, name, value },
    )
  }
  return search(stored, output, [])
}

/**
 * Returns `value` with those of the fields that do not change the schema's output. `outputOf` rejects with
 * RINGHOLD_BAD_VALUE for an invalid value, and so does this function if `value` itself is invalid.
 */
export async function withStrippedFields(
  value: unknown,
  fields: readonly StrippedField[],
  outputOf: (value: unknown) => Promise<unknown>,
): Promise<unknown> {
  const expected = await outputOf(value)
  const isHarmless = async (candidate: unknown) => {
    try {
      const output = await outputOf(candidate)
      return isDeepStrictEqual(output, expected) || agrees(output, expected, await outputOf(value))
    } catch (error) {
      if (error instanceof RingholdError && error.code === 'RINGHOLD_BAD_VALUE') return false
      throw error
    }
  }
  let kept = value
  // Usually all fields are harmless. Otherwise bisection finds those that a transform reads.
  const trials = [fields]
  for (const [at, trial] of trials.entries()) {
    if (at === fieldTrialsMax) break
    const candidate = withFields(kept, trial)
    if (await isHarmless(candidate)) kept = candidate
    else if (trial.length > 1) trials.push(trial.slice(0, trial.length >> 1), trial.slice(trial.length >> 1))
  }
  return kept
}

/** Returns a copy with the fields added, except where the value has the field itself, or no longer has its object. */
function withFields(value: unknown, fields: readonly StrippedField[], depth = 0): unknown {
  if (!isPlainObject(value) && !Array.isArray(value)) return value
  const members = new Map(Object.entries(value))
  const nested = new Map<string, StrippedField[]>()
  for (const field of fields) {
    const parent = field.path[depth]
    if (parent === undefined) {
      if (!members.has(field.name)) members.set(field.name, field.value)
    } else if (nested.has(parent)) nested.get(parent)?.push(field)
    else if (members.has(parent)) nested.set(parent, [field])
  }
  for (const [name, inner] of nested) members.set(name, withFields(members.get(name), inner, depth + 1))
  if (Array.isArray(value)) return value.map((_, at) => members.get(String(at)))
  // This makes even a field named `__proto__` an own property.
  return Object.fromEntries(members)
}

/** Returns whether `output` equals `before` wherever `after` does. The rest depends on time or chance, as a default may. */
function agrees(output: unknown, before: unknown, after: unknown): boolean {
  if (!isPlainObject(output) || !isPlainObject(before) || !isPlainObject(after))
    return isDeepStrictEqual(output, before) || !isDeepStrictEqual(before, after)
  return Object.keys({ ...output, ...before }).every((name) => agrees(output[name], before[name], after[name]))
}

export function isPlainObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && isPlain(value)
}
