/** The README's SDK example as one file, which runs where the SDK is not installed. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { Test } from '#tap'

const root = fileURLToPath(new URL('../../', import.meta.url))
const printedUrl = 'http://127.0.0.1:7001'

/**
 * Bundles the example with only its URL changed, and with an access token if one is given. Returns the file, which is
 * removed when the test ends, the output that the README promises, and the keys that the example writes.
 */
export async function readmeExample(t: Test, url: string, token?: string) {
  const [, code = ''] = /^```js\n(.*?)^```/ms.exec(readFileSync(join(root, 'README.md'), 'utf8')) ?? []
  if (!code.includes(printedUrl)) throw new Error(`the README's first example does not connect to ${printedUrl}`)
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-example-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const file = join(folder, 'example.mjs')
  await build({
    stdin: {
      contents: code.replace(printedUrl, url).replace('nodes:', `token: ${JSON.stringify(token)}, nodes:`),
      resolveDir: root,
    },
    outfile: file,
    bundle: true,
    platform: 'node',
    format: 'esm',
    // Bundled CommonJS packages need `require` to load Node.js built-in modules.
    banner: {
      js: 'import { createRequire as requireAt } from "node:module"; const require = requireAt(import.meta.url)',
    },
  })
  const matches = (pattern: RegExp) => [...code.matchAll(pattern)].map(([, text]) => text as string)
  return { file, output: matches(/→ (.*)/g).join('\n'), keys: matches(/[sS]et\('(.*?)'/g) }
}
