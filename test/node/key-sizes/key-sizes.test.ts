import { cachesMax } from '@ringhold/sdk/internal/protocol'
import { PrefixTable, prefixesMax, TokenSet } from '#node/key-sizes/index.js'
import { prefixLevelBytesMax } from '#node/key-sizes/levels.js'
import { type SizeRequest, SizeScans, sizePageMsMax, sizeRequestsMax } from '#node/key-sizes/size-scans.js'
import type { ByteStore } from '#node/store/byte-store.js'
import { test } from '#tap'
import { smallStore } from '../store/small-store.ts'

const everything: SizeRequest = {
  includesCache: () => true,
  prefix: new Uint8Array(0),
  biggest: 20,
  tokens: TokenSet.of(new Array(1_000).keys()),
  caller: { destroyed: false },
}

function put(store: ByteStore, key: string, { cache = 'c', token = 0, bytes = 0, expiresAt = 0 } = {}): void {
  const entry = {
    value: new Uint8Array(bytes),
    contentType: 'text/plain',
    version: 1,
    expiresAt: expiresAt || undefined,
  }
  store.apply({ token, cache, key: Buffer.from(key) }, { type: 'entry', ...entry }, 0)
}

function scansOf(store: ByteStore): SizeScans {
  return new SizeScans({ store, isReady: (token) => token !== 999, now: () => 10 })
}

test('only the live entries of requested and ready ring tokens are measured', async (t) => {
  const store = smallStore()
  put(store, 'kept', { bytes: 100 })
  put(store, 'soon', { bytes: 200, expiresAt: 50 })
  put(store, 'expired', { expiresAt: 10 })
  put(store, 'cleared', { cache: 'old' })
  put(store, 'not ready', { token: 999 })
  put(store, 'not requested', { token: 1_000 })
  store.invalidate({ cache: 'old', version: 2 }, 0)
  store.apply(
    { token: 0, cache: 'c', key: Buffer.from('deleted') },
    { type: 'tombstone', version: 2, keptUntil: 99 },
    0,
  )
  const { biggest, total, tokens } = await scansOf(store).page(everything)
  t.strictSame(biggest, [
    { cache: 'c', key: 'soon', bytes: 240, ttlMs: 40 },
    { cache: 'c', key: 'kept', bytes: 124 },
  ])
  t.strictSame(total, { keys: 2, bytes: 364, keysWithoutTtl: 1, bytesWithoutTtl: 124 })
  t.equal(tokens.size, 999)
})

test('a prefix is the first name of a key with its separators, and has a maximum length', async (t) => {
  const longest = `${'x'.repeat(prefixLevelBytesMax - 1)}:`
  const cases = {
    'user:1:a': 'user:',
    ':1:page': ':1:',
    'https://a/b': 'https://',
    '\ufeffé|1': '\ufeffé|',
    plain: '',
    '::': '',
    [longest]: longest,
    [`x${longest}`]: '',
  }
  for (const [key, prefix] of Object.entries(cases)) {
    const store = smallStore()
    put(store, key)
    t.equal((await scansOf(store).page(everything)).prefixes[0]?.prefix, prefix, key)
  }
})

test('with the most caches, the breakdown stays bounded, and the total and the largest keys stay exact', async (t) => {
  const store = smallStore()
  for (let at = 0; at < cachesMax; at++)
    put(store, 'a:bc', { cache: `c${at}`, token: at % 999, bytes: at % 30_000 ? 0 : at })
  const page = await scansOf(store).page({ ...everything, biggest: 2 })
  t.ok(page.prefixes.length <= prefixesMax && page.prefixErrorBytes > 0)
  t.equal(page.total.keys, cachesMax)
  for (const rows of [page.biggest, page.prefixes])
    t.match(rows, [{ cache: 'c60000', bytes: 60_024 }, { cache: 'c30000' }])
})

test('a prefix of many small keys is found among unique prefixes of larger keys, within the stated error', async (t) => {
  const table = new PrefixTable()
  const add = (prefix: string, bytes: number) =>
    table.add('c', prefix, { keys: 1, bytes, keysWithoutTtl: 0, bytesWithoutTtl: 0 })
  for (let at = 0; at < prefixesMax; at++) add(`early${at}:`, 10_000 + at)
  t.equal(table.errorBytes, 0)
  for (let at = 0; at < 30_000; at++) {
    add(`${at}:`, 1_000)
    add('small:', 3)
  }
  const [{ prefix, bytes } = { prefix: '', bytes: 0 }] = table.list()
  t.equal(prefix, 'small:')
  t.ok(bytes <= 90_000 && bytes + table.errorBytes >= 90_000)
})

test('requests take turns in short slices, a page ends in time, and too many requests are refused', async (t) => {
  let [now, blockedMs, longestMs] = [0, 0, 0]
  const visitSizes = (): void => {
    now++
    longestMs = Math.max(longestMs, ++blockedMs)
  }
  const pause = async (): Promise<void> => {
    await new Promise(setImmediate)
    blockedMs = 0
  }
  const scans = new SizeScans({ store: { visitSizes }, isReady: () => true, now: () => now, pause })
  const pages = Array.from({ length: sizeRequestsMax }, () => scans.page(everything))
  await t.rejects(scans.page(everything), { code: 'RINGHOLD_OVERLOADED' })
  t.ok((await Promise.all(pages)).every(({ tokens }) => tokens.size === sizePageMsMax))
  t.equal(longestMs, 2)
  const abandoned = await scans.page({ ...everything, caller: { destroyed: true } })
  t.equal(abandoned.tokens.size, 0, 'nothing is measured for a client that has disconnected')
})
