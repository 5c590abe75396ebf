import { type } from 'arktype'
import * as v from 'valibot'
import { expect, test } from 'vitest'
import { z } from 'zod'
import { emptyCache } from './support.js'

const toDate = (text) => new Date(text)
const isNamed = async ({ name }) => name !== ''
const valibotUser = v.object({ name: v.string(), born: v.pipe(v.string(), v.transform(toDate)) })
const zodUser = z.object({ name: z.string(), born: z.string().transform(toDate) })
const schemas = {
  zod: zodUser,
  'asynchronous zod': zodUser.refine(isNamed),
  valibot: valibotUser,
  'asynchronous valibot': v.pipeAsync(valibotUser, v.checkAsync(isNamed)),
  ArkType: type({ name: 'string', born: 'string.date.parse' }),
}

test.each(Object.entries(schemas))('%s validates and transforms values, also in a near cache', async (_, schema) => {
  const users = emptyCache({ schema, nearCache: {} })
  const ada = { name: 'Ada', born: new Date(0) }
  await users.importEntry('ada', { value: Buffer.from('{"fullName":"Ada"}'), contentType: 'application/json' })
  expect(await users.get('ada')).toBeUndefined()
  expect(await users.getOrSet('ada', () => ada)).toEqual(ada)
  for (let read = 0; read < 2; read++) expect(await users.get('ada')).toEqual(ada)
  await expect(users.set('ada', { ...ada, name: 7 })).rejects.toMatchObject({
    code: 'RINGHOLD_BAD_VALUE',
    message: expect.stringContaining('schema: name: '),
  })
})
