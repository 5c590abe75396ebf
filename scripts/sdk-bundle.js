/**
 * Replaces the SDK's compiled entry point, dist/index.js, with a bundle of the client. Resolving and loading its modules
 * one by one would take a third of the CPU time of a process that reads one key.
 *
 * The ring, the error class and the self-checks stay outside the bundle, so that the client shares them with the other
 * entry points and with the node. The adapters import the client from the bundle.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'

const sharedModules = /^(ring\/index|protocol\/(errors|assert))\.js$/

export async function bundleSdk(sdk) {
  const { build } = await import('esbuild')
  const dist = join(sdk, 'dist')
  const locate = ({ path, resolveDir }) => {
    const file = resolve(resolveDir, path.replace(/\.ts$/, '.js'))
    const name = relative(dist, file).replaceAll('\\', '/')
    return sharedModules.test(name) ? { path: `./${name}`, external: true } : { path: file }
  }
  const { outputFiles } = await build({
    // Start from the source, because the compiled entry point may be the previous bundle.
    stdin: { contents: readFileSync(join(sdk, 'src/index.ts'), 'utf8'), loader: 'ts', resolveDir: dist },
    absWorkingDir: sdk,
    outfile: join(dist, 'index.js'),
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node26',
    sourcemap: true,
    write: false,
    plugins: [{ name: 'shared-modules', setup: (plugin) => plugin.onResolve({ filter: /^\./ }, locate) }],
  })
  for (const { path, text } of outputFiles) writeFileSync(path, path.endsWith('.js') ? withClassNames(text) : text)
}

/**
 * Restores the names of the classes that refer to themselves, to which esbuild adds an underscore. Its `keepNames`
 * option would do that too, but slows down the creation of every closure.
 */
function withClassNames(code) {
  const names = [...code.matchAll(/^var (\w+) = class _\1\b/gm)].map(([, name]) => name)
  return names.reduce((text, name) => text.replaceAll(new RegExp(`\\b_${name}\\b`, 'g'), name), code)
}
