import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import type { ScanPosition } from '#node/replication/wire/messages.js'
import type { ScanPage, ScanRequest } from '#node/scans/scan.js'
import { test } from '#tap'
import { SmallNet, type SmallNetOptions } from '../replication/small-net.ts'
import { writeEntry } from '../store/entries.ts'

const keyCount = 150

/** Creates a fleet that holds `key-0`, `key-1`, …, and one key with a different prefix. */
function fleetWithKeys(names: readonly string[], options: SmallNetOptions = { parts: dataParts }): SmallNet {
  const net = new SmallNet(names, options)
  net.setView(net.all)
  net.run(40)
  for (let at = 0; at < keyCount; at++) net.node('a').set(`key-${at}`, 'v')
  net.node('a').set('other', 'v')
  net.run(20)
  return net
}

/** Requests the page of keys after a scan position from a node, and advances virtual time until the page arrives. */
function pageAt(
  net: SmallNet,
  node: string,
  from: ScanPosition,
  more: Partial<ScanRequest> = {},
): ScanPage | RingholdError {
  let page: ScanPage | RingholdError | undefined
  const { engine, moment } = net.node(node)
  const request = { cache: 'default', prefix: Buffer.from('key-'), from, keysMax: 20, ...more }
  engine.scan(request, moment, (found) => {
    page = found
  })
  net.node(node).perform(engine.takeEffects())
  for (let ms = 0; page === undefined && ms < 5_000; ms++) net.run(1)
  if (page === undefined) throw new Error('The scan request received no reply')
  return page
}

/** Scans all pages, requesting each one from the next node in `at`. Calls `between` after each page. */
function scan(net: SmallNet, at: readonly string[], between: (page: number) => void = () => {}): string[] {
  const keys: string[] = []
  let next: ScanPosition | undefined = { token: 0, after: undefined }
  for (let number = 0; next !== undefined && number < 2_000; number++) {
    const page = pageAt(net, at[number % at.length] as string, next)
    if (page instanceof RingholdError) throw page
    keys.push(...page.keys.map((key) => Buffer.from(key).toString()))
    next = page.next
    between(number)
  }
  return keys
}

const expected = Array.from({ length: keyCount }, (_, at) => `key-${at}`).sort()

test('a scan returns every key once, whichever node serves each page', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  t.strictSame(scan(net, ['a', 'b', 'c']).sort(), expected)
})

test('a scan returns every key once while one node joins and another crashes', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  const keys = scan(net, ['a', 'b'], (page) => {
    if (page === 3) {
      net.add('d')
      net.setView(net.all)
    }
    if (page !== 6) return
    net.run(200)
    net.node('c').isDown = true
    net.later(100, () => net.setView({ ...net.all, c: 'dead' }, ['a', 'b', 'd']))
  })
  t.strictSame(keys.sort(), expected)
})

/** Counts the keys page by page, like `scan`. It also returns how many of them the nodes have listed. */
function count(net: SmallNet, at: readonly string[], between: (page: number) => void = () => {}) {
  const found = { keys: 0, listed: 0, pages: 0 }
  let next: ScanPosition | undefined = { token: 0, after: undefined }
  for (; next !== undefined && found.pages < 2_000; between(found.pages++)) {
    const page = pageAt(net, at[found.pages % at.length] as string, next, { isCounting: true })
    if (page instanceof RingholdError) throw page
    found.keys += page.keys.length + (page.unlisted ?? 0)
    found.listed += page.keys.length
    next = page.next
  }
  return found
}

/** Stores the keys directly on their owners, because so many writes would be slow. */
function fill(net: SmallNet, keys: readonly string[]): void {
  const { ring } = net.node('a').engine
  const entry = { value: Buffer.from('v'), contentType: 'text/plain', version: 1, expiresAt: undefined }
  for (const key of keys) {
    const location = { token: ring.token(key), cache: 'default', key: Buffer.from(key) }
    for (const name of ring.owners(location.token)) writeEntry(net.node(name).store, location, entry, net.now)
  }
}

const moreKeys = (length: number) => Array.from({ length }, (_, at) => `key-more-${at}`)

test('a count moves no keys, and is exact although the nodes end their shares at different tokens', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  fill(net, moreKeys(20_000))
  const { keys, listed, pages } = count(net, ['a', 'b'])
  t.strictSame([keys, listed], [keyCount + 20_000, 0])
  t.equal(pages, 3, 'a node examines about 4,096 entries for one page')
})

test('a count is exact while one node joins and another crashes', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  fill(net, moreKeys(26_000))
  const { keys, pages } = count(net, ['a', 'b'], (page) => {
    if (page === 0) {
      net.add('d')
      net.setView(net.all)
    }
    if (page !== 1) return
    net.run(1_500)
    net.node('c').isDown = true
    net.later(100, () => net.setView({ ...net.all, c: 'dead' }, ['a', 'b', 'd']))
  })
  t.equal(keys, keyCount + 26_000)
  t.ok(pages > 3, 'the count had to wait')
})

test('a count is exact if one ring token has more keys than a page', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  const { ring } = net.node('a').engine
  const token = ring.token(net.keyOf('a', ['b']))
  const crowded: string[] = []
  for (let at = 1_000; crowded.length < 40; at++) if (ring.token(`key-${at}`) === token) crowded.push(`key-${at}`)
  fill(net, crowded)
  t.equal(count(net, ['a']).keys, keyCount + crowded.length)
})

test('a scan for a clear also returns the keys that only a replica or a leaving node holds', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'], {})
  const { ring } = net.node('a').engine
  // These keys share one ring token, so pages end in the middle of a token whose keys are spread over several nodes.
  const crowded: string[] = []
  for (let at = 1_000; crowded.length < 30; at++) if (ring.token(`key-${at}`) === 9) crowded.push(`key-${at}`)
  for (const key of crowded) net.node('a').set(key, 'v')
  net.run(20)
  const all = [...expected, ...crowded]
  for (const [at, key] of all.entries()) {
    const place = { token: ring.token(key), cache: 'default', key: Buffer.from(key) }
    const { store } = net.node(ring.owners(place.token)[at % 2] as string)
    if (at % 5 > 0) t.ok(store.discard(place, store.version(place, net.now) as number, net.now))
  }
  net.setView({ ...net.all, c: 'leaving' })
  net.run(200)
  for (const keysMax of [1, 7, 1_000]) {
    const keys: string[] = []
    for (let next: ScanPosition | undefined = { token: 0, after: undefined }; next !== undefined;) {
      const page = pageAt(net, 'b', next, { isClearing: true, keysMax }) as ScanPage
      keys.push(...page.keys.map((key) => Buffer.from(key).toString()))
      next = page.next
    }
    t.strictSame(keys.sort(), all.toSorted(), `pages of ${keysMax}`)
  }
})

test('a scan fails with RINGHOLD_UNSUPPORTED if a node does not support scans', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  const { engine, moment } = net.node('a')
  let page: ScanPage | RingholdError | undefined
  engine.scan(
    { cache: 'default', prefix: Buffer.from(''), from: { token: 0, after: undefined }, keysMax: 5 },
    moment,
    (found) => {
      page = found
    },
  )
  const error = new RingholdError('RINGHOLD_UNSUPPORTED')
  for (const effect of engine.takeEffects()) {
    if (effect.type === 'request')
      engine.requestCompleted(effect.id, { type: 'reply', reply: { type: 'refused', error } }, moment)
  }
  t.match(page, { code: 'RINGHOLD_UNSUPPORTED' })
})
