import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { decode } from '#sdk/codecs/codec.js'
import { typedType } from '#sdk/codecs/typed-json.js'
import { test } from '#tap'

/** Returns the outcome of creating a client in a process that has first run `change`. */
async function outcomeAfter(change: string): Promise<string> {
  const script = `${change}
    const { Ringhold } = await import(${JSON.stringify(import.meta.resolve('#sdk/index.js'))})
    try {
      new Ringhold({ nodes: '127.0.0.1:1' }).destroy()
      console.log('created')
    } catch (error) {
      console.log(error.code, error.message)
    }`
  return (await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script])).stdout
}

test('the constructor names Node.js 26 if a built-in that every client needs is missing', async (t) => {
  for (const name of ['JSON.isRawJSON', 'process.getBuiltinModule'])
    t.match(await outcomeAfter(`delete ${name}`), new RegExp(`^RINGHOLD_BAD_CONFIG .*Node.js 26 .* lacks ${name}`))
})

test('the constructor accepts a runtime that reports an old version and lacks Temporal', async (t) => {
  const change = `delete globalThis.Temporal; Object.defineProperty(process.versions, 'node', { value: '22.0.0' })`
  t.equal(await outcomeAfter(change), 'created\n')
})

test('without Temporal, only a value that holds a Temporal object fails, and names Node.js 26', async (t) => {
  const read = (value: unknown) => decode(Buffer.from(JSON.stringify(value)), typedType)
  const damaged = { code: 'RINGHOLD_BAD_REPLY', message: /Overwrite or delete the key/ }
  t.throws(() => read({ $PlainDate: '2027-02-30' }), damaged)
  const temporal = Object.getOwnPropertyDescriptor(globalThis, 'Temporal')
  delete globalThis.Temporal
  try {
    // `update` overwrites an undecodable value unless the cause is a TagError.
    const intact = { code: 'RINGHOLD_BAD_REPLY', message: /Temporal.* Node\.js 26/, cause: { name: 'TagError' } }
    t.throws(() => read({ days: { $set: [{ $PlainDate: '2027-01-31' }] } }), intact)
    t.throws(() => read({ $URL: '/a' }), damaged)
    t.equal(String(read({ $URL: 'http://a/' })), 'http://a/')
  } finally {
    Object.defineProperty(globalThis, 'Temporal', temporal)
  }
})
