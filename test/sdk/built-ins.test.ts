import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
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
