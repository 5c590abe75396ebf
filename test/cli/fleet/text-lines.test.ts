import assert from 'node:assert'
import * as fc from 'fast-check'
import { textLinesOf } from '#cli/fleet/text-lines.js'
import { test } from '#tap'

async function linesOf(bytes: Uint8Array, chunkBytes: number, charsMax = Number.POSITIVE_INFINITY) {
  async function* chunks() {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  const lines: (readonly [number, string | undefined])[] = []
  for await (const { number, text } of textLinesOf(chunks(), charsMax)) lines.push([number, text])
  return lines
}

const encodings: Record<string, (text: string) => Uint8Array> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16': (text) => Buffer.from(text, 'utf16le'),
  'UTF-16 with a mark': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16, big-endian': (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
}

test('lines are the same for every encoding, line ending and chunk size', async () => {
  const line = fc.string({ unit: fc.constantFrom('{', 'é', '😀', ' '), maxLength: 5 })
  const ends = fc.constantFrom('\n', '\r\n', '\r')
  const encoding = fc.constantFrom(...Object.keys(encodings))
  await fc.assert(
    fc.property(fc.array(line), ends, encoding, fc.integer({ min: 2, max: 9 }), async (moreLines, end, name, bytes) => {
      const lines = ['{', ...moreLines]
      const encoded = encodings[name]?.(lines.join(end)) as Uint8Array
      const expected = lines.map((text, at) => [at + 1, text] as const).filter(([, text]) => text.trim() !== '')
      assert.deepEqual(await linesOf(encoded, bytes), expected)
    }),
  )
})

test('an overlong line is yielded without its text, and the other lines are kept', async (t) => {
  const bytes = Buffer.from(`a\n${'x'.repeat(11)}\n${'y'.repeat(10)}`)
  for (const chunkBytes of [1, 4, 100]) {
    t.strictSame(await linesOf(bytes, chunkBytes, 10), [
      [1, 'a'],
      [2, undefined],
      [3, 'y'.repeat(10)],
    ])
  }
})

test('a line with the largest possible value is read in full', async (t) => {
  const [[, text] = []] = await linesOf(Buffer.alloc(48 * 2 ** 20, 'x'), 65_536)
  t.equal(text?.length, 48 * 2 ** 20)
})
