/** Tests the unstorage driver (used by Nitro and Nuxt) and the Fastify plugin. */
import { ringholdPlugin } from '@ringhold/sdk/fastify'
import { ringholdDriver } from '@ringhold/sdk/unstorage'
import Fastify from 'fastify'
import { createStorage } from 'unstorage'
import { expect, test, vi } from 'vitest'
import { client, emptyCache, nodes } from './support.js'

test('unstorage', async () => {
  const storage = createStorage()
  for (const base of ['pages', 'other']) storage.mount(base, ringholdDriver({ cache: emptyCache() }))
  await storage.setItem('pages:a:b', { text: 'hello' })
  await storage.setItem('pages:c', 'text', { ttl: 5_000 })
  await storage.setItemRaw('pages:raw', new Uint8Array([1, 2]))
  await storage.setItem('other:d', 5)
  expect(await storage.getItem('pages:a:b')).toEqual({ text: 'hello' })
  expect(await storage.getItem('pages:nothing')).toBe(null)
  expect(await storage.getItemRaw('pages:raw')).toEqual(new Uint8Array([1, 2]))
  expect((await storage.getMeta('pages:c')).ttl).toBeGreaterThan(4_000)
  expect(await storage.getItems(['pages:c', 'other:d'])).toEqual([
    { key: 'pages:c', value: 'text' },
    { key: 'other:d', value: 5 },
  ])
  expect(await storage.getKeys('pages:a')).toEqual(['pages:a:b'])
  await storage.removeItem('pages:c')
  expect((await storage.getKeys('pages')).sort()).toEqual(['pages:a:b', 'pages:raw'])
  await storage.clear('pages')
  expect(await storage.getKeys()).toEqual(['other:d'])
})

test('the unstorage driver can create its own client', async () => {
  const storage = createStorage({ driver: ringholdDriver({ nodes, timeoutMs: 30_000, name: 'own' }) })
  await storage.setItem('a', 1)
  expect(await storage.getItem('a')).toBe(1)
  await storage.dispose()
})

test('the Fastify plugin closes its client when the application closes', async () => {
  const app = Fastify()
  app.register(ringholdPlugin, { nodes, timeoutMs: 30_000 })
  app.get('/', async () => (await app.ringhold.increment('visits')).value)
  expect((await app.inject('/')).json()).toBe(1)
  await app.close()
  await expect(app.ringhold.get('visits')).rejects.toMatchObject({ code: 'RINGHOLD_CLOSED' })
})

test("the Fastify plugin reads the environment, accepts Fastify's options, and can be a dependency", async () => {
  vi.stubEnv('RINGHOLD_NODES', nodes)
  const routes = Object.assign(async () => {}, { [Symbol.for('plugin-meta')]: { dependencies: ['@ringhold/sdk'] } })
  const app = Fastify()
  await app.register(ringholdPlugin, { logLevel: 'warn', logSerializers: {} }).register(routes).ready()
  vi.unstubAllEnvs()
  expect(app.ringhold.status).toBe('ready')
  await app.close()
})

test('the Fastify plugin leaves an existing client open, and refuses options for it', async () => {
  const app = Fastify()
  await app.register(ringholdPlugin, { client })
  expect(app.ringhold).toBe(client)
  await app.close()
  expect(await client.has('nothing')).toBe(false)
  for (const options of [{ client, nodes }, { client: null }])
    await expect(Fastify().register(ringholdPlugin, options).ready()).rejects.toMatchObject({
      code: 'RINGHOLD_BAD_OPTION',
    })
})
