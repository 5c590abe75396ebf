/** Checks the types that caches take from the schemas of real libraries. snippets.js compiles this file. */
import { type Cache, Ringhold, type ValidatedCache } from '@ringhold/sdk'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'

type Input = { role: 'admin' | 'guest'; born: string }
type User = { role: 'admin' | 'guest'; born: Date }
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false
declare function typeOf<Actual>(value: Actual): { is<Expected>(proof: Same<Actual, Expected>): void }
declare const find: (id: string) => Promise<Input | undefined>

const client = new Ringhold({ nodes: '127.0.0.1:7001' })
const toDate = (text: string) => new Date(text)
const users = client.cache('users', {
  schema: z.object({ role: z.enum(['admin', 'guest']), born: z.string().transform(toDate) }),
  ttlMs: 60_000,
})
const valibot = client.cache('users', {
  schema: v.object({ role: v.picklist(['admin', 'guest']), born: v.pipe(v.string(), v.transform(toDate)) }),
})
const ark = client.cache('users', { schema: type({ role: "'admin' | 'guest'", born: 'string.date.parse' }) })
typeOf(users).is<ValidatedCache<User, Input>>(true)
typeOf(valibot).is<ValidatedCache<User, Input>>(true)
typeOf(ark).is<ValidatedCache<User, Input>>(true)

typeOf(await users.get('a')).is<User | undefined>(true)
typeOf(await users.getOrSet('a', async () => ({ role: 'admin', born: '' }))).is<User>(true)
typeOf(await users.getOrSet('a', () => find('a'), { ttlMs: ({ born }) => born.length })).is<User | undefined>(true)
typeOf(await users.getOrSetMany(['a'], (keys) => keys.map((born) => ({ role: 'guest', born })))).is<User[]>(true)
typeOf(await users.wrap(find, { key: (id) => id })('a')).is<User | undefined>(true)
await users.update('a', (user) => user && { ...user, born: user.born.toISOString() })
await users.withLock('a', () => users.delete('a'))

// @ts-expect-error A loader must return the schema's input.
await users.getOrSet('a', async () => ({ rloe: 'admin', born: '' }))
// @ts-expect-error
await users.getOrSetMany(['a'], () => [7])
// @ts-expect-error
users.wrap(async () => 'text', { key: () => 'a' })
// @ts-expect-error
await users.update('a', (user) => user)
// @ts-expect-error
await users.set('a', { role: 'admin', born: new Date() })
// @ts-expect-error No type argument overrides the schema.
await users.get<string>('a')
// @ts-expect-error
client.cache<User>('users', { schema: z.string() })

// Without a schema, the value type is still only a default.
const plain = client.cache<User>('users', { ttlMs: 60_000 })
typeOf(plain).is<Cache<User>>(true)
typeOf(client.cache('any')).is<Cache<unknown>>(true)
typeOf(await plain.getOrSet('a', () => 7)).is<number>(true)
typeOf(client.cache<User>('users', JSON.parse('{}'))).is<Cache<User>>(true)
typeOf({} as ReturnType<Ringhold['cache']>).is<Cache<unknown>>(true)
