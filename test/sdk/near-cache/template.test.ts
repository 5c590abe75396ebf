/** Tests the templates of hot values, and the code that is generated for their shapes. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import * as fc from 'fast-check'
import { copyOfEncoded, encode } from '#sdk/codecs/codec.js'
import { ReadCounts, readsAfterRefusal } from '#sdk/near-cache/read-counts.js'
import {
  compiledShapesMax,
  copiesBeforeCompiling,
  Shapes,
  shapeCharsMax,
  shapeFieldsMax,
  sharedShapesMax,
} from '#sdk/near-cache/shapes.js'
import { dictionaryFieldsMin, indexedMemberBytesMin, templateDepthMax, templateOf } from '#sdk/near-cache/template.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { assertPrivateCopies } from '../private-copies.ts'
import { freezableValues } from '../typed-values.ts'

const unbounded = Number.POSITIVE_INFINITY
const times = (length, make) => Array.from({ length }, (_, at) => make(at))
const decoded = (value) => copyOfEncoded(encode(value, { keepsTypes: true }))

/** Returns the first copy of a template, and one from after its shapes have been compiled. */
function copiesOf(value, shapes = new Shapes()) {
  const { template } = templateOf(value, shapes, unbounded)
  const copies = times(copiesBeforeCompiling + 1, () => template.copy())
  return [copies[0], copies.at(-1)]
}

/** Runs a program that has `templateOf` and `Shapes`, and returns the JSON that it prints. */
async function run(flags, body) {
  const program = `import { templateOf } from '${import.meta.resolve('#sdk/near-cache/template.js')}'
    import { Shapes } from '${import.meta.resolve('#sdk/near-cache/shapes.js')}'
    const times = (length, make) => Array.from({ length }, (_, at) => make(at))
    ${body}`
  const words = [...flags, '--input-type=module', '--eval', program]
  return JSON.parse((await promisify(execFile)(process.execPath, words)).stdout)
}

test('a copy equals the decoded value, has its order of fields, and shares no object', async (t) => {
  const values = fc.oneof(freezableValues, fc.jsonValue({ stringUnit: 'binary' }))
  const shapes = new Shapes()
  const hasIndexName = (value) =>
    value instanceof Object &&
    Object.entries(value).some(
      ([name, member]) => (!Array.isArray(value) && /^(0|[1-9]\d*)$/.test(name)) || hasIndexName(member),
    )
  const isCopied = (value) => {
    fc.pre(!hasIndexName(value))
    const names = ['__proto__', ...times(dictionaryFieldsMin, (at) => `name${at}`)]
    const dictionary = Object.fromEntries(names.map((name, at) => [name, at % 100 === 0 ? value : at]))
    const row = { title: 'x'.repeat(indexedMemberBytesMin), value }
    const byId = { 900000: row, 7: row, 4294967295: row, name: row }
    const map = new Map([
      ['key', value],
      [[[value]], [undefined]],
    ])
    const rows = times(3, (id) => ({ id, value }))
    const arrays = [Buffer.from('ab'), Buffer.alloc(0), Uint8Array.of(1), Float32Array.of(0.5), BigInt64Array.of(-1n)]
    const all = [
      value,
      dictionary,
      byId,
      map,
      new Set([value, [value], Number.NaN]),
      rows,
      [...rows, { id: 3 }],
      arrays,
    ]
    assertPrivateCopies(copiesOf(decoded(all), shapes), decoded(all))
  }
  await holds(t, 'by the loop and by compiled code', fc.property(values, isCopied), 100)
})

test('no field name becomes code, and no value enters the code', async (t) => {
  const names = ['__proto__', 'constructor', '"]};throw 1//', '\u2028', '\ud800', '\\', '', 'copy', '02', '-1', 'o']
  const text = `{${names.map((name, at) => `${JSON.stringify(name)}:${at % 2 ? '"secret"' : '{"a":-0}'}`)}}`
  const shapes = new Shapes()
  assertPrivateCopies(copiesOf(JSON.parse(text), shapes), JSON.parse(text))
  const code = String(templateOf(JSON.parse(text), shapes, unbounded).template.shape.compiled)
  t.match(code, /"constructor":o\["constructor"\]/)
  t.notMatch(code, /secret/)
  assertPrivateCopies(copiesOf(JSON.parse(`[${text},${text}]`), shapes), JSON.parse(`[${text},${text}]`))
})

for (const flags of [[], ['--disallow-code-generation-from-strings']]) {
  test(`setters and frozen properties of Object.prototype change no copy, with the flags [${flags}]`, async (t) => {
    const many = times(dictionaryFieldsMin, (at) => `"name${at}":0`)
    const text = `{"trap":{"trap":1},"__proto__":{"toString":[1]},"valueOf":{"__proto__":2,"trap":3,"toString":4,${many}}}`
    const program = `
      Object.defineProperty(Object.prototype, 'trap', { set() { throw new Error('a setter ran') } })
      Object.freeze(Object.prototype)
      const { template } = templateOf(JSON.parse('${text}'), new Shapes(), Infinity)
      const strings = new Set(times(${2 * copiesBeforeCompiling}, () => JSON.stringify(template.copy())))
      console.log(JSON.stringify([[...strings], template.shape.compiled !== undefined]))`
    t.strictSame(await run(flags, program), [[text], flags.length === 0])
  })
}

test('a value with another kind of member, too much depth or too many bytes gets no template', async (t) => {
  const nested = (depth) => (depth === 0 ? 1 : [nested(depth - 1)])
  for (const member of [
    new Map([[1, new ArrayBuffer(1)]]),
    new Set([/a/]),
    new DataView(new ArrayBuffer(1)),
    /a/,
    { a: 1, 14: 3 },
    nested(templateDepthMax),
  ])
    t.equal(templateOf({ member }, new Shapes(), unbounded), undefined)
  t.ok(templateOf(nested(templateDepthMax), new Shapes(), unbounded))
  const pairs = () => times(1_000, (at) => [at, at])
  const { bytes } = templateOf(pairs(), new Shapes(), unbounded)
  t.ok(templateOf(pairs(), new Shapes(), bytes))
  t.equal(templateOf(pairs(), new Shapes(), bytes - 1), undefined)
})

test('the shapes that are shared and compiled are limited in number and size', async (t) => {
  const shapes = new Shapes()
  const copy = (names, count = copiesBeforeCompiling) => {
    const shape = shapes.of(names, [])
    const fields = Object.fromEntries(names.map((name) => [name, 1]))
    for (let at = 0; at < count; at++) shape.copyByLoop(fields)
    return shape
  }
  t.equal(copy(['rare'], copiesBeforeCompiling - 1).compiled, undefined)
  t.ok(copy(times(shapeFieldsMax, (at) => `f${at}`)).compiled)
  t.equal(copy(times(shapeFieldsMax + 1, (at) => `f${at}`)).compiled, undefined)
  t.equal(copy(['x'.repeat(shapeCharsMax)]).compiled, undefined)

  const many = times(compiledShapesMax + 1, (at) => copy([`field${at}`]))
  t.equal(many.filter(({ compiled }) => compiled).length, compiledShapesMax)
  t.strictSame([many[0].compiled, many[0].compiledForRows], [undefined, undefined], 'the oldest has lost its code')
  t.ok(copy(['field0']).compiled, 'and earns it again')

  t.equal(shapes.of(['field0'], []), many[0])
  for (let at = 0; at < sharedShapesMax; at++) shapes.of([`other${at}`], [])
  t.not(shapes.of(['field0'], []), many[0])
})

test('the estimate of a template is close to the heap that it takes', async (t) => {
  const program = `
    const kinds = {
      rows: (n) => times(30, (id) => ({ id, title: 'The product ' + n + id, price: id + 0.5, tags: ['a', 'b'] })),
      pairs: () => times(200, (at) => [at % 10, 0.5]),
      dictionary: (n) => Object.fromEntries(times(100, (at) => ['user-' + n + '-' + at, at])),
      'large dictionary': (n) => Object.fromEntries(times(200, (at) => ['user-' + n + '-' + at, at])),
      'rows by ID': (n) => Object.fromEntries(times(30, (at) => [n + 997 * at, { id: at, title: 'The product ' + n + at, price: 0.5 }])),
      shapes: (n) => times(20, (at) => ({ ['field-' + n + '-' + at]: at })),
      text: (n) => 'Größe ✓ '.repeat(300) + n,
    }
    const heap = () => (gc(), process.memoryUsage().heapUsed)
    const ratios = Object.entries(kinds).map(([name, make]) => {
      const [strings, shapes] = [times(1_000, (n) => JSON.stringify(make(n))), new Shapes()]
      strings.forEach((text) => JSON.parse(text))
      const before = heap()
      const kept = strings.map((text) => templateOf(JSON.parse(text), shapes, Infinity))
      const used = heap() - before
      return [name, used / kept.reduce((sum, { bytes }) => sum + bytes, 0), strings.length]
    })
    console.log(JSON.stringify(ratios))`
  for (const [name, ratio] of await run(['--expose-gc'], program))
    t.ok(ratio > 0.5 && ratio < 1.25, `${name} takes ${ratio.toFixed(2)} times its estimate`)
})

test('a value is hot after its reads, and later if it has been postponed', async (t) => {
  const counts = new ReadCounts(8)
  const readsUntilHot = () => {
    let reads = 1
    while (counts.note(5, 300, reads) === undefined) reads++
    return reads
  }
  t.strictSame([readsUntilHot(), readsUntilHot()], [8, 8])
  counts.postpone()
  t.equal(readsUntilHot(), readsAfterRefusal)
})

test('uniform reads of many keys make no value hot, and do not hide a popular one', async (t) => {
  const counts = new ReadCounts(8)
  const hot = new Set()
  for (let at = 0; at < 2_000_000; at++) {
    const version = 2 ** 48 + 64 * (at % 1_000 === 0 ? -1 : at % 200_000)
    if (counts.note(version, 1_000, at) !== undefined) hot.add(version)
  }
  t.strictSame([...hot], [2 ** 48 - 64])
})
