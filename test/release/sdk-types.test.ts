import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from '#tap'
import { recordFile, sdkTypesOf, typesOf } from './sdk-types.ts'

test("the SDK's public types are the recorded ones", async (t) => {
  t.equal(
    sdkTypesOf(resolve(import.meta.dirname, '../..')),
    readFileSync(recordFile, 'utf8'),
    'if programs for the previous version still compile, or the changelog has the step, record the change with `npm run generate`',
  )
})

test('the record changes with every type that a program can reach, and with no other', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-types-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const files = {
    'index.d.ts': `
      export { Client } from './client.ts'
      declare module 'framework' { interface App { cache: string } }`,
    'client.d.ts': `
      import type { Engine, Options } from './parts.ts'
      export declare class Client {
        /** @internal */
        constructor(engine: Engine)
        /** Reads a key. */
        get(options: Options): import('./parts.ts').Result
      }`,
    'parts.d.ts': `
      declare const modes: ['fast', 'safe']
      interface Common { mode?: (typeof modes)[number] }
      export interface Options extends Common {}
      export type Result = boolean
      export interface Engine { calls: number }`,
  }
  const recordWith = (from: string, to: string): string => {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text.replace(from, to))
    return typesOf([['sdk', join(folder, 'index.d.ts')]])
  }
  const before = recordWith('', '')
  const rows: [from: string, to: string, isPublic: boolean][] = [
    ['mode?:', 'mode:', true],
    ["'fast', 'safe'", "'fast'", true],
    ['= boolean', '= boolean | undefined', true],
    ['cache: string', 'cache?: string', true],
    ['export { Client }', 'export type { Client }', true],
    ['Reads a key.', '@internal', true],
    ['Reads a key.', 'Returns a value.', false],
    ['calls: number', 'calls: bigint', false],
  ]
  for (const [from, to, isPublic] of rows) t.equal(recordWith(from, to) !== before, isPublic, `${from} becomes ${to}`)
})
