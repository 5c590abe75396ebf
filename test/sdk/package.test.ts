import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readFile, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { test } from '#tap'

const run = promisify(execFile)
const sdk = fileURLToPath(new URL('../../sdk', import.meta.url))

interface Packed {
  readonly filename: string
  readonly files: readonly { readonly path: string }[]
}

test('the packed SDK contains the required files and no tests, and loads with import and require', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'ringhold-pack-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const { stdout } = await run('npm', ['pack', '--json', '--ignore-scripts', '--pack-destination', folder], {
    cwd: sdk,
  })
  const packed: unknown = JSON.parse(stdout)
  // npm 11 prints an array, and later versions print an object keyed by package name.
  const [{ filename, files }] = Object.values(packed as Record<string, Packed>) as [Packed]
  const paths = files.map(({ path }) => path)
  for (const needed of [
    'package.json',
    'LICENSE',
    'README.md',
    'dist/index.js',
    'dist/types/index.d.ts',
    'dist/commonjs/index.d.ts',
    'dist/ring/index.js',
  ]) {
    t.ok(paths.includes(needed), needed)
  }
  t.strictSame(
    paths.filter((path) => !/^(dist|src|golden)\/|^(package\.json|LICENSE|README\.md)$/.test(path)),
    [],
  )
  t.strictSame(
    paths.filter((path) => /test|tsbuildinfo/.test(path)),
    [],
  )

  const home = join(folder, 'node_modules', '@ringhold', 'sdk')
  await mkdir(home, { recursive: true })
  await run('tar', ['-xzf', join(folder, filename), '--strip-components=1', '-C', home])
  const { dependencies } = JSON.parse(await readFile(join(home, 'package.json'), 'utf8'))
  t.strictSame(Object.keys(dependencies), ['lru-cache', 'undici'], 'there are no other runtime dependencies')
  for (const name of Object.keys(dependencies)) {
    await symlink(join(sdk, '..', 'node_modules', name), join(folder, 'node_modules', name))
  }
  const use = `console.log(typeof sdk.Ringhold.connect, typeof ring.Ring, typeof protocol.errorOf, typeof membership.isGone)`
  const entries = ['', '/ring', '/internal/protocol', '/internal/membership'].map((path) => `@ringhold/sdk${path}`)
  const names = ['sdk', 'ring', 'protocol', 'membership']
  const programs = {
    commonjs: names.map((name, index) => `const ${name} = require('${entries[index]}');`),
    module: names.map((name, index) => `import * as ${name} from '${entries[index]}';`),
  }
  const say = async (type: string, ...lines: string[]) => {
    const { stdout } = await run(process.execPath, [`--input-type=${type}`, '-e', lines.join('\n')], { cwd: folder })
    return stdout.trim()
  }
  for (const [type, lines] of Object.entries(programs)) {
    t.equal(await say(type, ...lines, use), 'function function function function', type)
  }
  const loaded = `console.log(Object.keys(require.cache).filter((file) => file.includes('undici')).length)`
  t.equal(await say('commonjs', ...programs.commonjs, loaded), '0', 'undici is not loaded before the first request')
})
