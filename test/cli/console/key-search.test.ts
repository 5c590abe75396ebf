import { type KeyPage, type KeyQuery, KeySearch } from '#cli/console/key-search.js'
import { test } from '#tap'

const odd = String.raw`a[1]*?\b`
const stored = [...Array.from({ length: 2_500 }, (_, at) => `user:${at}`), odd, 'a1xyb']

async function readPage(query: URLSearchParams): Promise<KeyPage> {
  const keys = stored.filter((key) => key.startsWith(query.get('prefix') ?? ''))
  const start = Number(query.get('cursor'))
  const end = start + Number(query.get('limit'))
  return { keys: keys.slice(start, end), cursor: end < keys.length ? String(end) : undefined }
}

async function matchesOf(search: KeySearch): Promise<string[]> {
  const found: string[] = []
  while (!search.isDone) await search.step(7, readPage, async (keys) => void found.push(...keys))
  return found
}

test('a prefix is literal text, and a pattern must match the whole key', async (t) => {
  const rows: [by: KeyQuery['by'], text: string, expected: RegExp, isPrefix: boolean][] = [
    ['prefix', '', /^/, true],
    ['prefix', 'user:24', /^user:24/, true],
    ['prefix', 'user:24*', /^$/, true],
    ['prefix', odd, /^a\[/, true],
    ['prefix', `${'x'.repeat(443)}#abc`, /^$/, true],
    // A key that continues with a character of four bytes is stored with its `#` here.
    ['prefix', `${'x'.repeat(444)}#ab`, /^$/, false],
    ['pattern', '', /^/, true],
    ['pattern', 'user:24', /^user:24$/, false],
    ['pattern', 'user:24*', /^user:24/, true],
    ['pattern', 'user:24?', /^user:24.$/, false],
    ['pattern', 'user:*7*', /7/, false],
    ['pattern', '*2499', /2499$/, false],
    ['pattern', odd, /^a1/, false],
    ['pattern', String.raw`a\[1]\**`, /^a\[/, true],
  ]
  for (const [by, text, expected, isPrefix] of rows) {
    const search = new KeySearch({ by, text })
    t.equal((await matchesOf(search)).join(), stored.filter((key) => expected.test(key)).join(), text)
    t.equal(search.isPrefix, isPrefix)
  }
})

test('a failed step loses no key', async (t) => {
  const search = new KeySearch({ by: 'pattern', text: 'user:?' })
  await t.rejects(search.step(7, readPage, () => Promise.reject(new Error('aborted'))))
  t.strictSame(await matchesOf(search), stored.slice(0, 10))
})
