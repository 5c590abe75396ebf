/** Finds the tests that another seed can change, by reading their sources and the helpers that those refer to. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** fast-check takes its seed from tap.ts, and the scenarios in chaos/ inherit the variable. */
const seedUse = /from 'fast-check'|process\.env\.SEED\b|\bchaos\/main\.ts/
/** An import of a helper, or the path of a worker or a child process. */
const reference = /'([^'\s]+)\.[jt]s'/g
const aliases: Readonly<Record<string, string>> = { '#support': 'test/support', '#chaos': 'chaos' }

/** Returns those of the test files that use the seed, directly or through their helpers. */
export function filesWithSeed(files: readonly string[], root: string): string[] {
  return files.filter((file) => {
    const paths = new Set([join(root, 'test', `${file}.ts`)])
    for (const path of paths) {
      const source = existsSync(path) ? readFileSync(path, 'utf8') : ''
      if (seedUse.test(source)) return true
      for (const [, name = ''] of source.matchAll(reference)) {
        const [first = '', ...rest] = `${name}.ts`.split('/')
        const alias = aliases[first]
        paths.add(join(alias === undefined ? join(dirname(path), first) : join(root, alias), ...rest))
      }
    }
    return false
  })
}
