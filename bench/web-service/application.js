/**
 * The Fastify process of a shop. A page reads a session, the shop's settings, a product and ten teasers through the
 * cache, and 1 % of the pages invalidate their product. Sessions never come from a cache inside the process.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import Fastify from 'fastify'
import { host } from '../peers/processes.js'
import { rowsOf } from '../peers/scenarios.js'
import { clients } from '../read-through/clients.js'

const queryMs = 2
const products = 5_000
const users = 2_000
const teasers = 10
const smallBytes = 500
/** With its fastest settings, BentoCache 1.6.1 throws on an entry that its memory layer has evicted. */
const nearEntries = 1_000_000

const { client, ports, pages } = JSON.parse(process.argv[2])
const catalog = await clients[client].connect({ ports, nearEntries, isOnlyProcess: true })
const sessions = (await catalog.remote?.()) ?? catalog
const app = Fastify()
let nextNewId = products

await readManyShapes()
for (const [page, { settingsBytes, productBytes, newTeasers, hasDates }] of Object.entries(pages)) {
  const sizes = [smallBytes, settingsBytes, productBytes]
  const [loadSmall, loadSettings, loadProduct] = sizes.map((bytes) => loaderOf(bytes, hasDates))
  const [sessionKind, teaserKind] = [`${page}-session`, `${page}-teaser`]
  const teaserId = () => (Math.random() < newTeasers ? nextNewId++ : popularId())
  await fill(sessions, sessionKind, users, loadSmall)
  await fill(catalog, teaserKind, products, loadSmall)
  await fill(catalog, page, products, loadProduct)
  app.get(`/${page}`, async () => {
    const key = `${process.pid}:${page}:${popularId()}`
    const keys = Array.from({ length: teasers }, () => `${process.pid}:${teaserKind}:${teaserId()}`)
    const session = await sessions.read(`${process.pid}:${sessionKind}:${Math.floor(Math.random() * users)}`, loadSmall)
    const [settings, product, related] = await Promise.all([
      catalog.read(`${process.pid}:${page}:settings`, loadSettings),
      catalog.read(key, loadProduct),
      catalog.readMany(keys, loadSmall),
    ])
    if (product.key !== key || related.some((teaser, at) => teaser.key !== keys[at]))
      throw new Error(`${client} returned the value of another key`)
    if (Math.random() < 0.01) await catalog.invalidate(key)
    return { user: session.key, shop: settings.key, product: product.rows[0], related: related.map((each) => each.key) }
  })
}
await app.listen({ host, port: 0 })
process.on('disconnect', () => process.exit())
process.send(/** @type {import('node:net').AddressInfo} */ (app.server.address()).port)

/** Draws a product with a Zipf distribution. */
function popularId() {
  return Math.floor(products ** Math.random())
}

/** Loads all keys of a kind, and reads them again for the caches inside the process that keep only what they read. */
async function fill(cache, kind, count, load) {
  const read = (id) => cache.read(`${process.pid}:${kind}:${id % count}`, load)
  for (let from = 0; from < 2 * count; from += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => read(from + at)))
}

/** Redis clients return a date as a string, whereas Ringhold restores it. */
function loaderOf(bytes, hasDates) {
  const rows = rowsOf(bytes).map((row) => (hasDates ? { ...row, updatedAt: new Date(row.updatedAt) } : row))
  return (key) => sleep(queryMs, { key, rows })
}

/** A real application reads many shapes of object, which makes V8 compile slower code for a client's generic parts. */
async function readManyShapes() {
  for (let shape = 0; shape < 24; shape++) {
    const load = async () => ({ [`list${shape}`]: Array.from({ length: 80 }, (_, at) => ({ [`name${shape}`]: at })) })
    for (let round = 0; round < 10; round++) await catalog.read(`${process.pid}:shape:${shape}`, load)
  }
}
