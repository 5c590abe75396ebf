import * as fc from 'fast-check'
import { largeRequestBytes, type Request } from '#node/operations/wire/request.js'
import { HttpRequestError, ProtocolError } from '#node/resp/wire/errors.js'
import { argumentsMax, inlineBytesMax, RequestParser, requestBytesMax } from '#node/resp/wire/parser.js'
import { free, manualBytes } from '#node/runtime/tuning/free.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'
import { encoded } from '../redis-client.ts'

const wordsOf = (request: Request) => Array.from({ length: request.count }, (_, at) => request.text(at, 2 ** 24))

/** Parses input in chunks of the given sizes. The requests are decoded last, to show that they stay valid. */
function parsed(input: string, sizes: readonly number[] = [65_536], isAuthenticated = true): (string[] | string)[] {
  const bytes = Buffer.from(input, 'latin1')
  const parser = new RequestParser()
  const requests: Request[] = []
  const problems: string[] = []
  try {
    for (let at = 0, chunks = 0; at < bytes.length;) {
      const from = at
      at += sizes[chunks++ % sizes.length] as number
      parser.feed(bytes.subarray(from, at))
      for (let next = parser.next(isAuthenticated); next; next = parser.next(isAuthenticated)) requests.push(next)
    }
  } catch (error) {
    if (!(error instanceof ProtocolError || error instanceof HttpRequestError)) throw error
    problems.push(error instanceof ProtocolError ? error.message.replace('ERR Protocol error: ', '') : 'HTTP')
  }
  return [...requests.map(wordsOf), ...problems]
}

const byte = fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code))
const sizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 })

test('requests are parsed the same however the input is split', async (t) => {
  const requests = fc.array(fc.array(fc.string({ unit: byte }), { minLength: 1 }))
  const isKept = (all: string[][], split: number[]) =>
    JSON.stringify(parsed(all.map(encoded).join(''), split)) === JSON.stringify(all)
  await holds(t, 'valid requests', fc.property(requests, sizes, isKept), 200)
  const piece = fc.oneof(
    byte,
    fc.constantFrom('*', '$', '\r\n', '\n', '1', '0', '-', '"', "'", '\\', ' ', '*1\r\n$1\r\n'),
  )
  const isStable = (input: string, split: number[]) =>
    JSON.stringify(parsed(input, split)) === JSON.stringify(parsed(input))
  await holds(
    t,
    'any bytes',
    fc.property(fc.string({ unit: piece, maxLength: 60, size: 'max' }), sizes, isStable),
    1_000,
  )
})

test('input that arrives before it is parsed stays in order, and one call parses only a part of it', async (t) => {
  const requests = [['a'], new Array<string>(100_000).fill('b'), ['c'.repeat(300_000)], ['d']]
  const bytes = Buffer.from(requests.map(encoded).join(''))
  const parser = new RequestParser()
  for (let at = 0; at < bytes.length; at += 50_001) parser.feed(bytes.subarray(at, at + 50_001))
  t.equal(parser.unreadBytes, bytes.length)
  const results: Request[] = []
  for (let next = parser.next(true); next; next = parser.next(true)) results.push(next)
  t.equal(JSON.stringify(results.filter(({ count }) => count > 0).map(wordsOf)), JSON.stringify(requests))
  t.ok(results.findIndex(({ count }) => count > 1) > 5)
  t.equal(parser.unreadBytes, 0)
})

test('inline commands follow the quoting rules of Redis', async (t) => {
  t.strictSame(parsed(`set  a"b c" "\\x41\\n\\"" 'it\\'s' ""\r\n\nping\n`), [
    ['set', 'ab c', 'A\n"', "it's", ''],
    [],
    ['ping'],
  ])
  for (const line of ['get "a', "get 'a", 'get "a"b'])
    t.strictSame(parsed(`${line}\n`), ['unbalanced quotes in request'])
})

test('malformed and oversized requests are refused before their content arrives', async (t) => {
  const half = `$${requestBytesMax / 2}\r\n`
  const rows: [input: string, problem: RegExp][] = [
    ['*x', /^invalid multibulk length/],
    ['*01', /^invalid multibulk length/],
    ['*11111111111', /^invalid multibulk length/],
    [`*${argumentsMax + 1}\r\n`, /^invalid multibulk length/],
    ['*1\r\n:', /^expected '\$', got ':'/],
    ['*1\r\n$-1\r\n', /^invalid bulk length/],
    ['*1\r\n$8388609\r\n', /^invalid bulk length/],
    ['*1\r\n$1\r\nabc', /^invalid CRLF/],
    [`*2\r\n${half}${'x'.repeat(requestBytesMax / 2)}\r\n${half}`, /^the request exceeds/],
    ['x'.repeat(inlineBytesMax), /^too big inline request/],
    ['\x16\x03\x01', /does not use TLS/],
  ]
  for (const [input, problem] of rows) t.match(parsed(input).join(), problem)
  t.strictSame(parsed('*11\r\n', [99], false), ['unauthenticated multibulk length'])
  t.strictSame(parsed('*1\r\n$16385\r\n', [99], false), ['unauthenticated bulk length'])
})

test('the parser allocates memory for the bytes that have arrived, not for a declared length', async (t) => {
  const before = process.memoryUsage().arrayBuffers
  const parsers = Array.from({ length: 100 }, () => new RequestParser())
  for (const parser of parsers) {
    parser.feed(Buffer.from('*1000000\r\n$8000000\r\nx'))
    parser.next(true)
  }
  t.ok(process.memoryUsage().arrayBuffers - before < 1_000_000)
})

test('a large request has a buffer of its own, which can be freed without harming its neighbours', async (t) => {
  const lengths = fc.array(fc.constantFrom(1, 3_000, largeRequestBytes, 70_000, 300_000, 2_500_000), { maxLength: 6 })
  const isIntact = (all: number[], chunkBytes: number) => {
    const values = all.map((length, at) => String(at).repeat(length))
    const input = Buffer.from(values.map((value) => encoded([value])).join(''))
    const before = manualBytes()
    const parser = new RequestParser()
    const kept: (Request | string)[] = []
    for (let at = 0; at < input.length; at += chunkBytes) {
      parser.feed(input.subarray(at, at + chunkBytes))
      for (let next = parser.next(true); next; next = parser.next(true)) {
        if (next.isTransient !== next.lengthOf(0) >= largeRequestBytes) return false
        kept.push(next.isTransient ? wordsOf(next).join() : next)
        if (next.isTransient) free(next.bytes)
      }
    }
    const strings = kept.map((each) => (typeof each === 'string' ? each : wordsOf(each).join()))
    return strings.join() === values.join() && manualBytes() === before
  }
  await holds(t, 'mixed sizes', fc.property(lengths, fc.integer({ min: 1_000, max: 65_536 }), isIntact), 60)
})

test('a small request between large ones does not keep their memory alive', async (t) => {
  const parser = new RequestParser()
  const large = encoded(['x'.repeat(30_000)])
  parser.feed(Buffer.from(`${large}${encoded(['PING'])}${large}`))
  parser.next(true)
  t.equal(parser.next(true)?.bytes.length, encoded(['PING']).length)
})
