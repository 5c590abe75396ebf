import { execFileSync, spawnSync } from 'node:child_process'
import { formula } from '#node/memory/sizes.js'
import { test } from '#tap'

const path = new URL(import.meta.resolve('#node/runtime/tuning/small-heap.js')).href
/**
 * A script that keeps enough objects alive for the young generation to grow to its limit, and prints the largest size
 * seen after a collection. It measures only then, because V8 lets the young generation grow temporarily while it
 * marks the old generation.
 */
const filling = `
  import { getHeapSpaceStatistics } from 'node:v8'
  let kept = []
  let most = 0
  for (let turn = 0; turn < 5e6; turn++) {
    kept.push({ turn })
    if (kept.length > 2e5) kept = kept.slice(1e5)
    if (turn % 1e5 > 0) continue
    gc({ type: 'minor' })
    most = Math.max(most, getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size)
  }
  console.log(most)
`
const mebibyte = 2 ** 20

function mostBytes(args: readonly string[]): number {
  const flags = ['--expose-gc', ...args, '--input-type=module', '--eval', filling]
  return Number(execFileSync(process.execPath, flags, { env: {} }))
}

test('the young generation stays small without command-line flags', async (t) => {
  const bytes = mostBytes(['--import', path])
  t.ok(bytes <= 8 * mebibyte)
  t.ok(mostBytes([]) > 2 * bytes, 'it grows without the tuning')
})

/**
 * A script that repeatedly replaces 300,000 old-generation objects, and prints the peak size of the garbage in bytes.
 */
const churning = `
  import { getHeapSpaceStatistics } from 'node:v8'
  const oldBytes = () => getHeapSpaceStatistics().find((space) => space.space_name === 'old_space').space_used_size
  const kept = Array.from({ length: 300_000 }, (_, turn) => ({ turn }))
  for (let time = 0; time < 3; time++) gc()
  const before = oldBytes()
  let most = 0
  for (let turn = 0; turn < 5e6; turn++) {
    kept[(turn * 7_919) % kept.length] = { turn }
    if (turn % 1e4 === 0) most = Math.max(most, oldBytes() - before)
  }
  console.log(most)
`

function mostDeadBytes(args: readonly string[]): number {
  const flags = ['--expose-gc', ...args, '--input-type=module', '--eval', churning]
  return Number(execFileSync(process.execPath, flags, { env: {} }))
}

test('the old generation is collected before its garbage exceeds its live size', async (t) => {
  const bytes = mostDeadBytes(['--import', path])
  t.ok(bytes <= 16 * mebibyte)
  t.ok(mostDeadBytes(['--heap-growing-percent=200']) > 1.5 * bytes, 'more garbage accumulates when the heap may triple')
})

test("a small buffer that is kept holds on to little of a connection's memory", async (t) => {
  const keeping = `
    for (let at = 0; at < 100; at++) Buffer.allocUnsafe(1_000)
    console.log(Math.max(...[256, 4_000, 16_000].map((bytes) => Buffer.allocUnsafe(bytes).buffer.byteLength)))`
  const bytes = Number(execFileSync(process.execPath, ['--import', path, '--eval', keeping], { env: {} }))
  t.ok(bytes <= formula.connectionBytes / 4, `${bytes} bytes`)
})

test('a function that has run a few thousand times is optimized', async (t) => {
  const calling = `
    function perMessage(n) { ${'n = (n * 31 + 7) % 1009;'.repeat(20)} return n }
    Array.from({ length: 6_000 }, (_, n) => n).forEach(perMessage)`
  const flags = ['--trace-opt', '--import', path, '--eval', calling]
  t.match(
    execFileSync(process.execPath, flags, { env: {}, encoding: 'utf8' }),
    /marking.*perMessage.*(MAGLEV|TURBOFAN)/,
  )
})

test('V8 recognizes every flag, and the node also loads without them', async (t) => {
  const load = (address: string) => {
    const flags = ['--input-type=module', '--eval', `await import(${JSON.stringify(address)})`]
    return spawnSync(process.execPath, flags, { env: {}, encoding: 'utf8' })
  }
  t.equal(load(path).stderr, '')
  const runNode = new URL('../../node-process.js', path).href
  t.match(load(runNode), { status: 0, stderr: '' })
})

test('an untested version of Node.js gets no flags', async (t) => {
  const exposesGc = (version: string): string => {
    const script = `
      Object.defineProperty(process.versions, 'node', { value: '${version}' })
      await import(${JSON.stringify(path)})
      console.log((await import('node:vm')).runInNewContext('typeof gc'))`
    return execFileSync(process.execPath, ['--input-type=module', '--eval', script], { env: {}, encoding: 'utf8' })
  }
  t.strictSame(['26.1.0', '24.1.0', '99.0.0'].map(exposesGc), ['function\n', 'undefined\n', 'undefined\n'])
})
