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
typeOf(await users.getOrSet('a', async () => (await find('a')) ?? null, { missingTtlMs: 1 })).is<User | null>(true)
typeOf(await users.getOrSetMany(['a'], (keys) => new Map(keys.map((born) => [born, { role: 'guest', born }])))).is<
  User[]
>(true)
typeOf(await users.wrap(find, { key: (id) => id })('a')).is<User | undefined>(true)
await users.update('a', (user) => user && { ...user, born: user.born.toISOString() })
await users.withLock('a', () => users.delete('a'))

// @ts-expect-error A loader must return the schema's input.
await users.getOrSet('a', async () => ({ rloe: 'admin', born: '' }))
// @ts-expect-error
await users.getOrSetMany(['a'], () => ({ a: 7 }))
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

// The fields of a hash follow from their declared types, also on a cache with a schema.
const cart = users.hash('cart', 'number', { ttlMs: 60_000 })
typeOf(await cart.getAll()).is<Record<string, number>>(true)
typeOf(await cart.get('lamp')).is<number | undefined>(true)
typeOf(await client.hash('names').get('ada')).is<string | undefined>(true)
typeOf(await client.hash('ark', type('string.date.parse')).get('a')).is<Date | undefined>(true)
const profile = client.hash('user', { name: 'string', visits: 'number', born: z.string().transform(toDate) })
typeOf(await profile.getAll()).is<{ name?: string; visits?: number; born?: Date }>(true)
await profile.set({ name: undefined, born: '1815-12-10' })
await profile.remove(['name', 'born'])
const visits = await profile.increment('visits')
if (visits.stored) typeOf(visits.value).is<number>(true)
typeOf(visits.value).is<number | undefined>(true)
await cart.increment('lamp')
// @ts-expect-error An increment would bypass the schema.
await client.hash('scores', z.number()).increment('ada')
// @ts-expect-error
await profile.increment('name')
// @ts-expect-error
await profile.get('nmae')
// @ts-expect-error
await profile.remove('nmae')
// @ts-expect-error A write takes the schema's input.
await profile.set({ born: new Date() })
// @ts-expect-error
await cart.set({ lamp: '1' })
// @ts-expect-error Only sorted sets are trimmed.
await users.memberSet('seen').add('ada', { keepHighest: 5 })
await users.sortedSet('board', { descending: true }).set(new Map([['ada', 5]]), { only: 'higher' })
typeOf((await users.limiter('api', { limit: 5, periodMs: 1_000 }).consume('ada')).remaining).is<number>(true)

const names = client.cache('names', { schema: z.object({ name: z.string() }) })
names satisfies Cache<{ name: string }>
typeOf(await names.get('a')).is<{ name: string } | undefined>(true)
// @ts-expect-error It is no cache of another type.
names satisfies Cache<number>
// @ts-expect-error Nor is one whose schema transforms its values.
users satisfies Cache<User>
