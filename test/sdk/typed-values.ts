/** Generates nested values with every type that a cache without a codec preserves. */
import * as fc from 'fast-check'

/** Some names look like the tags of typedJson. */
const names = fc.oneof(
  fc.string({ maxLength: 3 }),
  fc.constantFrom('$date', '$number', '$undefined', '$Buffer', '$object', '$', '0', 'toJSON', '__proto__'),
)
const plainLeaves = fc.oneof(
  fc.constantFrom<unknown>(null, true, 0, -1.5, 'NaN', '1970-01-01T00:00:00.000Z'),
  fc.string({ unit: 'grapheme', maxLength: 3 }),
)
/** A near cache can freeze these. */
const immutableLeaves = fc.oneof(
  plainLeaves,
  fc.date({ noInvalidDate: true }),
  fc.bigInt(),
  fc.constantFrom(Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY),
  fc.constant([undefined]),
)
const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 4 }),
  fc.uint8Array({ maxLength: 4 }).map((array) => Buffer.from(array)),
  fc.float32Array({ maxLength: 2 }),
  fc.bigInt64Array({ maxLength: 2 }),
)

function treesOf(leaves: fc.Arbitrary<unknown>, hasCollections: boolean): fc.Arbitrary<unknown> {
  const { holder } = fc.letrec((tie) => {
    const items = fc.array(tie('member'), { maxLength: 3 })
    const collections = [
      items.map((all) => new Set(all)),
      items.map((all) => new Map(all.map((it, at) => [all[at + 1], it]))),
    ]
    return {
      member: fc.oneof({ maxDepth: 3 }, leaves, tie('holder')),
      holder: fc.oneof(
        items,
        fc.dictionary(names, tie('member'), { maxKeys: 3, noNullPrototype: true }),
        ...(hasCollections ? collections : []),
      ),
    }
  })
  return holder
}

export const plainValues = treesOf(plainLeaves, false)
export const freezableValues = treesOf(immutableLeaves, false)
export const typedValues = treesOf(fc.oneof(immutableLeaves, bytes), true)
