/** packages/adapters/schemas.test.js tests the fields of hashes with real schemas. */

import { decodeField } from '#sdk/collections/field-types.js'
import type { StandardSchema } from '#sdk/index.js'
import { test } from '#tap'

test('a schema that converts a field to a BigInt gets every digit', async (t) => {
  const validate = (value: unknown) => ({ value: BigInt(value as string) })
  const schema: StandardSchema = { '~standard': { version: 1, validate } }
  for (const value of [7n, 1152921504606847000n, 1152921504606847001n, -1152921504606847000n, 10n ** 400n])
    t.equal((decodeField(schema, String(value), undefined) as { value: unknown }).value, value)
})
