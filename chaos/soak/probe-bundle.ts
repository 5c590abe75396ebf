/**
 * Converts the probe (probe.ts) to JavaScript. A node that imported the source would load the type stripper of Node.js,
 * which adds 11 MiB to the memory that the soak test measures.
 */
import { join } from 'node:path'
import { build, type Plugin } from 'esbuild'

/** A `data:` URL cannot import a package by its name. */
const nodeByUrl: Plugin = {
  name: 'node-by-url',
  setup({ onResolve }) {
    onResolve({ filter: /^@ringhold\// }, ({ path }) => ({ path: import.meta.resolve(path), external: true }))
  },
}

/** Returns the URL from which a node preloads the probe. */
export async function probeUrl(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(import.meta.dirname, 'probe.ts')],
    bundle: true,
    write: false,
    minify: true,
    platform: 'node',
    format: 'esm',
    plugins: [nodeByUrl],
  })
  return `data:text/javascript,${encodeURIComponent(outputFiles[0]?.text as string)}`
}
