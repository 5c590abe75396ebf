import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { test } from '#tap'

/** A script that imports the node's modules and prints the files and built-in modules that this loads. */
const listing = `
  import { Session } from 'node:inspector'
  const urls = []
  const session = new Session()
  session.connect()
  session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url))
  session.post('Debugger.enable')
  // Import node:http first, so that the modules it loads are not counted. In some Node.js versions, it always loads the
  // built-in HTTP client.
  await import('node:http')
  const others = new Set(process.moduleLoadList)
  // Discard the scripts that the test runner has loaded.
  urls.length = 0
  await import(${JSON.stringify(new URL(import.meta.resolve('#node/node-process.js')).href)})
  console.log(JSON.stringify({
    files: urls.filter((url) => url.startsWith('file:') && !url.endsWith(']')),
    builtIns: process.moduleLoadList.filter((name) => !others.has(name)).map((name) => name.split(' ')[1]),
  }))
`

function loaded(): { files: string[]; builtIns: string[] } {
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', listing], { env: {} })
  const { files, builtIns } = JSON.parse(output.toString()) as { files: string[]; builtIns: string[] }
  return { files: files.map((url) => fileURLToPath(url)), builtIns }
}

test('a node loads only the code that it needs, because each MiB of code takes 4 MiB of memory', async (t) => {
  const { files, builtIns } = loaded()
  const ofPackage = (name: string) => files.filter((file) => file.includes(`/node_modules/${name}/`))
  t.ok(ofPackage('fastify').length > 0, 'the list of files is plausible')
  t.strictSame(ofPackage('undici'), [], 'the undici package is not loaded')
  t.ok(ofPackage('typebox').length > 0, 'typebox is loaded for the schemas')
  t.ok(builtIns.length > 0, 'the list of built-in modules is plausible')
  t.strictSame(
    builtIns.filter((name) => name.includes('undici')),
    [],
    'the undici built into Node.js is not loaded either',
  )
  const bundle = readFileSync(fileURLToPath(import.meta.resolve('#node/main.js')), 'latin1')
  t.notOk(/[\x80-\xff]/.test(bundle), 'the bundle is ASCII, so V8 keeps its text in one byte per character')
  t.notOk(/from\s*"node:http"/.test(bundle), 'the bundle does not import node:http, which would load undici')
})
