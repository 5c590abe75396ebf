/** The programs of the comparison. They use only the public API, and together call every method of it. */

import { promisify } from 'node:util'
import type { Cache, Ringhold } from '@ringhold/sdk'
import { keyed } from '#support/keyed.ts'
import { type Client, type Program, patient, type Workload } from './workload.ts'

/** The programs that the simulator can run. */
export const simulatedPrograms = {
  'web page': webPage,
  catalog,
  sessions,
  'busy key': busyKey,
  lock,
  'bulk job': bulkJob,
  'idle client': idleClient,
  'large burst': largeBurst,
  'narrow links': narrowLinks,
} satisfies Record<string, Program>

export const programs = { ...simulatedPrograms, messages, listings, 'full memory': fullMemory } satisfies Record<
  string,
  Program<Ringhold>
>

const ttlMs = 600_000

/** Three servers render pages from loaded values, one with a near cache, while an editor invalidates tags. */
async function webPage(work: Workload, first: Client): Promise<void> {
  const near = await work.connect({ nearCache: { ttlMs: 3_000 } })
  const servers = [first, await work.connect(), near]
  const settings = keysOf('settings', 4)
  await first.setMany(entriesOf(settings, 4_000), patient)
  work.every(100, (index, draw) => {
    const server = servers[index % servers.length] as Client
    const where = server === near ? 'near ' : ''
    const id = draw(6)
    const product = () => work.load('product', 30, textOf(1_000))
    const reviews = (keys: string[]) => Promise.all(keys.map(() => work.load('reviews', 20, textOf(100))))
    return Promise.all([
      work.call(`${where}settings`, () => (index % 2 ? server.get(`settings:${draw(4)}`) : server.getMany(settings))),
      work.call(`${where}product`, () => server.getOrSet(`product:${id}`, product, { ttlMs, tags: [`product:${id}`] })),
      work.call(`${where}reviews`, () => server.getOrSetMany(keysOf(`reviews:${id}`, 3), keyed(reviews), { ttlMs })),
    ])
  })
  work.every(250, (index) => {
    const server = servers[index % servers.length] as Client
    const options = { key: () => 'news', ttlMs: 1_000, staleMs: 20_000 }
    const nothing = () => work.load('missing row', 10, undefined)
    return Promise.all([
      work.call(
        'stale news',
        server.wrap(() => work.load('stale news', 300, textOf(200)), options),
      ),
      work.call('missing row', () => done(server.getOrSet('missing', nothing, { missingTtlMs: ttlMs }))),
    ])
  })
  for (const [subject, periodMs, loadMs] of [
    ['stampede', 1_000, 50],
    ['slow stampede', 4_000, 3_000],
  ] as const) {
    work.every(periodMs, (index) => {
      const get = (server: Client) => server.getOrSet(`${subject}:${index}`, () => work.load(subject, loadMs, 1))
      return Promise.all([...servers, ...servers].map((server) => work.call(subject, () => get(server), loadMs)))
    })
  }
  work.every(1_000, (_, draw) =>
    work.call('invalidateTag', () => done(first.invalidateTag(`product:${draw(6)}`, { failOpen: work.failOpen }))),
  )
  const html = work.keyOn('victim', 'html')
  await first.set(html, textOf(30_000), patient)
  work.every(300, () => work.call('large page', () => (servers[1] as Client).get(html)))
  const flags = work.keyOn('victim', 'flags')
  await first.hash(flags).set({ sale: 'on' }, patient)
  work.every(300, () => work.call('flags', () => (servers[1] as Client).hash(flags).getAll()))
  work.every(2_000, (index) => {
    const get = (server: Client) => server.getOrSet(`void:${index}`, () => work.load('empty stampede', 100, undefined))
    return Promise.all(servers.map((server) => work.call('empty stampede', () => done(get(server)), 100)))
  })
  work.every(3_000, () => work.call('edit', () => first.set('settings:0', textOf(4_000))))
}

/** Servers keep a catalog in near caches while it is edited, and reload reports from a slow or failing source. */
async function catalog(work: Workload, editor: Client): Promise<void> {
  const readers = {
    near: await work.connect({ nearCache: {} }),
    'brief near': await work.connect({ nearCache: { ttlMs: 1_000 } }),
    'full near': await work.connect({ nearCache: { bytesMax: 20_000 } }),
  }
  const [items, rare] = [keysOf('item', 6), keysOf('rare', 60)]
  await editor.setMany(entriesOf([...items, ...rare], 2_000), { ...patient, ttlMs, tags: ['items'] })
  for (const [subject, reader] of Object.entries(readers))
    work.every(100, (_, draw) => work.call(subject, () => reader.get(`item:${draw(items.length)}`)))
  const small = await work.connect({ nearCache: { bytesMax: 3_000 } })
  work.every(500, () => work.call('tight near', () => small.get('item:1')))
  work.every(200, (index) => work.call('rare', () => readers['full near'].get(`rare:${index}`)))
  work.every(500, async (index) => {
    await work.call('near getMany', () => readers.near.getMany(items))
    await work.call('near getOrSet', () => readers.near.getOrSet('menu', () => work.load('menu', 10, 1), { ttlMs }))
    await work.call('unawaited write', () => done(readers.near.set(`visit:${index}`, 1, { ack: 'none' })))
    await work.call('other keys', () => readers.near.deleteMany(keysOf(`seen-${index}`, 8)))
    await work.call('own write', () => readers.near.get(`visit:${index}`))
    await work.call('edit', () => editor.set(index % 8 ? `draft:${index}` : 'item:0', textOf(2_000), { ttlMs }))
  })
  work.every(1_500, () => work.call('invalidateTag', () => done(editor.invalidateTag(keysOf('offers', 40)))))

  const servers = [editor, await work.connect({ streams: 2 })]
  const stale = { ttlMs: 500, staleMs: ttlMs }
  const fallback = { ttlMs: 500, staleIfErrorMs: ttlMs, softTimeoutMs: 50, errorBackoffMs: 2_000 }
  await Promise.all(['report', 'rates'].map((key) => editor.getOrSet(key, () => 1, stale)))
  work.every(250, (index) => {
    const server = servers[index % 2] as Client
    const fail = async () => {
      await work.load('failing source', 200, 1)
      throw Object.assign(new Error('the source is down'), { code: 'RINGHOLD_LOAD_FAILED' })
    }
    const rows = keysOf(`rows-${index >> 2}`, 4 + (index % 4))
    const loadRows = (keys: string[]) => work.load('overlapping rows', 400, keys)
    return Promise.all([
      work.call('slow reload', () => server.getOrSet('report', () => work.load('slow reload', 4_500, 1), stale)),
      work.call('failing source', () => server.getOrSet('rates', fail, fallback)),
      work.call('overlapping rows', () => server.getOrSetMany(rows, keyed(loadRows), { tags: ['rows'] }), 400),
    ])
  })
  work.every(1_000, async (index) => {
    const [key, abort] = [`search:${index}`, new AbortController()]
    const search = () => work.load('after an abort', 50, 1)
    servers[1]?.getOrSet(key, search, { signal: abort.signal }).catch(() => {})
    await work.stage.sleep(0)
    abort.abort()
    await work.call('after an abort', () => editor.getOrSet(key, search))
    servers[1]?.getOrSet(`${key}!`, () => search().then(() => Promise.reject())).catch(() => {})
    await work.stage.sleep(20)
    await work.call('after a failure', () => editor.getOrSet(`${key}!`, search))
    const fail = () => work.load('shared failure', 50, 1).then(() => Promise.reject())
    await Promise.allSettled(Array.from({ length: 5 }, () => editor.getOrSet('broken', fail)))
  })
  const doomed = await work.connect()
  work.every(work.durationMs, async () => {
    await doomed.getOrSet('orphan', () => doomed.destroy()).catch(() => {})
    await work.call('after a crash', () => editor.getOrSet('orphan', () => 1))
  })
}

/** Users log in, fill a cart and log out. Each has its own keys, and makes one call at a time. */
async function sessions(work: Workload, client: Client): Promise<void> {
  work.isDetermined = true
  const schema = { '~standard': { version: 1, vendor: 'tests', validate: (value: unknown) => ({ value }) } } as const
  const profiles = client.cache('profiles', { schema })
  const limiter = client.limiter('logins', { limit: 5, periodMs: 86_400_000 })
  const store = work.stage.sessionStore(await work.connect())
  work.every(1_000, async (index) => {
    const [id, session] = [`express:${index}`, { cookie: {}, text: textOf(2_000) }]
    const call = (start: (end: (error?: unknown) => void) => void) =>
      work.call('session store', () => done(promisify(start)()))
    await call((end) => store.set(id, session, end))
    await call((end) => store.get(id, end))
    await call((end) => store.touch(id, session, end))
    await call((end) => store.destroy(id, end))
  })
  work.every(400, async (id) => {
    const key = `session:${id}`
    const cart = client.hash(`cart:${id}`, 'number')
    const seen = client.memberSet(`seen:${id}`)
    const scores = client.sortedSet(`scores:${id}`)
    const steps: [subject: string, call: () => Promise<unknown>][] = [
      ['limiter', () => limiter.consume(key)],
      ['conditional write', () => client.set(key, { id, text: textOf(500) }, { ttlMs, ifAbsent: true })],
      ['write', () => profiles.set(key, { id })],
      ['write to one copy', () => client.set(`code:${id}`, id, { ack: 'one' })],
      ['read', () => profiles.get(key)],
      ['touch', () => client.getAndTouch(key, { ttlMs })],
      ['collection write', () => cart.set({ lamp: 1, desk: 2 })],
      ['collection write', () => cart.increment('lamp')],
      ['collection read', () => cart.get('lamp')],
      ['read', () => client.getEntry(key)],
      ['collection write', () => seen.add(['lamp', 'desk'])],
      ['collection write', () => scores.set({ lamp: 1, desk: 2 })],
      ['counter', () => client.increment(`visits:${id}`, 2)],
      ['update', () => client.update<object>(key, (session) => ({ ...session, isVerified: true }))],
      ['collection write', () => scores.increment('lamp', 2)],
      ['collection read', () => Promise.all([seen.has('lamp'), scores.get('lamp')])],
      ['read', () => client.lookup(key)],
      ['collection write', () => Promise.all([cart.remove('desk'), seen.remove('desk'), scores.remove('desk')])],
      ['collection read', () => Promise.all([cart.getAll(), seen.getAll(), scores.range()])],
      ['collection read', () => Promise.all([seen.count(), scores.count()])],
      ['counter', () => client.decrement(`visits:${id}`)],
      ['touch', () => client.touch(key, { ttlMs })],
      ['read', () => Promise.all([client.has(key), client.getBytes(key)])],
      ['take', () => client.take(`code:${id}`)],
      ['limiter', () => limiter.reset(key)],
      ['delete', () => client.delete(key)],
    ]
    for (const [subject, call] of steps) await Promise.all([work.call(subject, call), work.stage.sleep(60)])
  })
}

/** Many requests use the same few keys, as a steady stream and in bursts. */
async function busyKey(work: Workload, client: Client): Promise<void> {
  const rivals = [client, await work.connect(), await work.connect()]
  const keyOf = (name: string) => work.keyOn('victim', name)
  const [login, state, mixed] = [keyOf('login'), keyOf('state'), keyOf('mixed')]
  const article = client.hash(work.keyOn('others', 'article'), { text: 'string', views: 'number' })
  const limiter = client.limiter('api', { limit: 100_000, periodMs: 1_000 })
  await Promise.all([client.set(login, 'user', patient), article.set({ text: textOf(10_000) }, patient)])
  work.every(50, () => work.call('touch', () => client.getAndTouch(login, { ttlMs })))
  work.every(2_000, () =>
    work.call('slow update', () => client.update(login, () => work.load('slow update', 120, 'user'))),
  )
  work.every(30, () => work.call('hash', () => Promise.all([article.increment('views'), article.getAll()])))
  const burst = (subject: string, size: number, call: (at: number) => Promise<unknown>) =>
    work.every(1_000, () => Promise.all(Array.from({ length: size }, (_, at) => work.call(subject, () => call(at)))))
  burst('increment', 20, () => client.increment(keyOf('counter')))
  burst('limiter', 20, (at) => limiter.consume('tenant', { cost: 1 + (at % 3) }))
  burst('set and get', 30, (at) => (at % 2 ? client.get(state) : client.set(state, textOf(500 + at))))
  burst('mixed writes', 20, (at) => (at % 2 ? client.increment(mixed) : client.set(mixed, at)))
  const ranking = keyOf('ranking')
  burst('ranking', 18, (at) => (rivals[at % 3] as Client).sortedSet(ranking).increment(`player-${at}`))
  burst('update', 6, (at) => (rivals[at % 3] as Client).update<number>(keyOf('total'), (total = 0) => total + 1))
}

/** Six workers queue for one lock, and one job is slow. Long jobs on other locks outlast their TTL. */
async function lock(work: Workload, first: Client): Promise<void> {
  const workers = [first, ...(await Promise.all(Array.from({ length: 5 }, () => work.connect())))]
  const key = work.keyOn('victim', 'lock')
  const job = (ms: number) => () => work.stage.sleep(ms)
  work.every(100, (index, draw) => {
    const worker = workers[draw(workers.length)] as Client
    const options = { ttlMs: 3_000, waitMs: 3_000 }
    return work.call('waiter', () => worker.withLock(key, job(index === 5 ? 1_200 : 5), options))
  })
  work.every(2_000, async (index) => {
    const [orphan, worker] = [`orphan:${index}`, workers[1] as Client]
    await work.call('crashed holder', () => first.set(orphan, 'a holder', { ttlMs: 1_200 }))
    await work.call('taken lock', () => done(worker.withLock(orphan, job(0))))
    await work.call('expiring lock', () => worker.withLock(orphan, job(0), { waitMs: 5_000 }), 1_200)
  })
  work.every(300, (index) => work.call('free lock', () => first.withLock(`order:${index}`, job(0))))
  work.every(300, (index) => {
    const own = work.keyOn(index % 4 !== 3 ? 'victim' : 'others', `report-${index}`)
    return work.call('long job', () => first.withLock(own, job(4_000), { ttlMs: 3_000 }), 4_000)
  })
}

/**
 * A job writes, reads and deletes many keys and some large values. Short processes copy one entry each, and
 * some of them can reach only the seeds.
 */
async function bulkJob(work: Workload, client: Client): Promise<void> {
  work.isDetermined = true
  await client.set('template', Buffer.alloc(100), patient)
  const kept = await client.get<Buffer>('template', patient)
  work.count('kept result: bytes', kept?.buffer.byteLength)
  work.every(2_000, async (index) => {
    const keys = keysOf(`rows-${index}`, index === 1 ? 1_100 : 60)
    const entries = entriesOf(keys, index === 2 ? 30_000 : 50)
    await work.call('setMany', () => client.setMany(entries, { ttlMs }))
    await work.call('getMany', () => client.getMany(keys))
    await work.call('burst', () => Promise.all(keys.map((key) => client.has(key))))
    await work.call('deleteMany', () => client.deleteMany(keys))
  })
  work.every(4_000, async (index) => {
    const keys = keysOf(`loaded-${index}`, index === 0 ? 400 : 25)
    await work.call('getOrSetMany', () =>
      client.getOrSetMany(
        keys,
        keyed((missing) => work.load('rows', 20, missing)),
      ),
    )
    await work.call('large value', () => client.set('export', textOf(500_000)))
    await work.call('large value', () => client.has('export'))
  })
  work.every(1_500, async (index) => {
    const options = index % 4 === 3 ? { addressMap: () => work.stage.closedUrl } : {}
    const short = await work.call('connect', () => work.connect(options))
    if (short === undefined) return
    const entry = await work.call('first call', () => short.exportEntry('template'))
    if (entry !== undefined) await work.call('import', () => short.importEntry(`copy:${index}`, entry))
    await work.call('close', () => done(short.close()))
  })
}

/** An import starts more writes at once than the in-flight limit admits, and reads each entry back. */
async function largeBurst(work: Workload, client: Client): Promise<void> {
  work.durationMs = 3_000
  const copy = async (key: string) => {
    await work.call('set', () => client.set(key, 1, { tags: ['rows'] }))
    await work.call('get', () => client.get(key))
  }
  work.every(work.durationMs, () =>
    Promise.all([
      ...keysOf('row', 12_000).map(copy),
      work.call('other tag', () => done(client.invalidateTag('offers'))),
    ]),
  )
}

/** A server renders pages while two overlapping reports fill its links for several timeouts. */
async function narrowLinks(work: Workload, client: Client): Promise<void> {
  work.hasUnrelatedCalls = false
  const [rows, pages] = [keysOf('row', 1_200), keysOf('page', 12)]
  const limiter = client.limiter('visitors', { limit: 1_000, periodMs: 1_000 })
  await (await work.connect()).setMany([...entriesOf(rows, 3_000), ...entriesOf(pages, 50)], patient)
  await client.getMany(pages, patient)
  work.stage.limitBandwidth?.(400_000)
  work.every(500, async (index) => {
    if (index === 4) await work.call('report', () => Promise.all(rows.map((key) => client.get(key))))
    if (index === 5) await work.call('report', () => client.getMany(rows))
  })
  work.every(200, (index) => {
    const key = pages[index % pages.length] as string
    return Promise.all([
      work.call('page', () => (index % 2 ? client.get(key) : client.getOrSet(key, () => work.load('page', 10, 1)))),
      work.call('write', () => client.set(`visit:${index}`, 1)),
      work.call('limiter', () => limiter.consume(`visitor:${index}`, { cost: index % 2 })),
      work.call('update', () => client.update(`views:${index}`, () => 1)),
    ])
  })
}

/** Clients sleep through the fault, and make a few calls soon after it, or much later. One calls every two seconds. */
async function idleClient(work: Workload, first: Client): Promise<void> {
  work.durationMs = 40_000
  work.hasUnrelatedCalls = false
  const clients = [first, await work.connect({ nearCache: {} })]
  const early = await Promise.all(Array.from({ length: 5 }, () => work.connect()))
  const keys = keysOf('idle', 6)
  await first.setMany(entriesOf(keys, 50), patient)
  await Promise.all([...clients, ...early].map((client) => client.getMany(keys, patient)))
  const sparse = await work.connect()
  work.every(2_000, () => work.call('sparse read', () => sparse.getMany(keys)))
  work.every(200, async (index) => {
    const [subject, due] = index === 195 ? ['late', clients] : ['early', early.filter((_, at) => index === 43 + at)]
    for (const client of due) {
      await work.call(`${subject} read`, () => client.getMany(keys))
      await work.call(`${subject} write`, () => client.set('idle:0', 'value'))
    }
  })
}

/** One client publishes, and others subscribe to a channel, a pattern and a quiet channel. Subscriptions come and go. */
async function messages(work: Workload<Ringhold>, publisher: Ringhold): Promise<void> {
  const onGap = () => work.count('messages: gaps')
  for (const to of ['news', { pattern: 'ne*' }, 'quiet']) {
    const seen = new Set<unknown>()
    const receive = ({ value }: { value: unknown }) => {
      if (seen.has(value)) work.count('messages: failed')
      else work.count('messages: unserved', -1)
      seen.add(value)
    }
    await (await work.connect()).subscribe(to, receive, { ...patient, onGap })
  }
  await publisher.subscribe(
    'news',
    () => work.stage.sleep(300).then(() => work.count('slow handler: unserved', -1)),
    patient,
  )
  work.every(100, async (index) => {
    work.count('slow handler: unserved')
    work.count('messages: unserved', 2)
    await work.call('publish', () => publisher.publish('news', index))
    await work.stage.sleep(500)
  })
  work.every(4_000, () =>
    Promise.all(keysOf('event', 500).map((text) => work.call('burst', () => publisher.publish('audit', text)))),
  )
  work.every(500, async (index) => {
    const subscription = await work.call('subscribe', () => publisher.subscribe(`room:${index}`, () => {}))
    subscription?.close()
  })
}

/** An operator's tool watches the fleet, and lists, counts and clears caches. */
async function listings(work: Workload<Ringhold>, client: Ringhold): Promise<void> {
  const rows = client.cache('rows')
  const onRing = () => {}
  client.removeListener('ring', onRing)
  await client.on('ring', onRing).off('ring', onRing).once('ring', onRing).connect()
  await client.ping().catch(() => {})
  await rows.setMany(entriesOf([...keysOf('row', 150), ...keysOf('old', 2_000)], 50), patient)
  await client.refresh('banner', () => 1, { ttlMs, staleMs: ttlMs, timeoutMs: patient.timeoutMs })
  await client.markStale('banner', patient)
  const readAll = async (expected: number, items: AsyncIterable<unknown>) => {
    let count = 0
    for await (const _ of items) count++
    return count === expected
  }
  const clearDraft = async (drafts: Cache) => {
    await drafts.set('draft', 1, { failOpen: true })
    await drafts.clear()
    return !(await drafts.has('draft'))
  }
  work.every(1_000, (index) => {
    const node = client.ownerOf('row:0') as string
    return Promise.all([
      work.call('keys', () => readAll(2_150, rows.keys())),
      work.call('entries', () => readAll(150, rows.entries({ prefix: 'row:' }))),
      work.call('count', async () => (await rows.count()) === 2_150),
      work.call('clear', () => clearDraft(client.cache(`drafts-${index}`))),
      client.nodeUrl(node) && work.call('own copy', () => rows.getEntry('row:0', { node })),
    ])
  })
}

/** Popular pages of several sizes compete for the nodes' memory with pages that are never read. */
async function fullMemory(work: Workload<Ringhold>, client: Ringhold): Promise<void> {
  work.hasUnrelatedCalls = false
  work.every(100, async (index) => {
    await work.call('unread pages', () => client.setMany(entriesOf(keysOf(`unread-${index}`, 10), 100_000)))
    for (const bytes of [1_000, 100_000]) {
      const subject = `popular page of ${bytes} bytes`
      await work.call(subject, () =>
        client.getOrSet(`${bytes}:${index % 5}`, () => work.load(subject, 0, textOf(bytes))),
      )
    }
  })
}

/** Gives a result to a call that has none, which would otherwise count as a miss. */
function done(call: Promise<unknown>): Promise<true> {
  return call.then(() => true)
}

function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}:${at}`)
}

function entriesOf(keys: readonly string[], bytes: number): [string, string][] {
  return keys.map((key) => [key, textOf(bytes)])
}

function textOf(bytes: number): string {
  return 'x'.repeat(bytes)
}
