/** Searches the repository for mistakes that work on the developer's machine and fail on others. */
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from '#tap'

const root = resolve(import.meta.dirname, '../..')
const products = ['sdk/src', 'services/cache-node/src', 'cli/src']
const read = (path: string): string => readFileSync(join(root, path), 'utf8')

function sourcesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    if (entry.isDirectory()) return /^(dist|node_modules|\..*)$/.test(entry.name) ? [] : sourcesIn(path)
    return /\.[cm]?[jt]s$/.test(path) ? path : []
  })
}

function filesWith(pattern: RegExp, folders: readonly string[]): string[] {
  return folders.flatMap(sourcesIn).filter((path) => pattern.test(read(path)))
}

test('only the console in the browser calls the global fetch', async (t) => {
  // A return type marks the declaration of a method with that name.
  const call = /(?<![\w.#])fetch\((?![^()]*\): )|globalThis\.fetch/
  t.strictSame(filesWith(call, products), ['cli/src/console/browser/live.ts'])
})

test("no file takes a module URL's percent-encoded pathname for a path", async (t) => {
  t.strictSame(filesWith(/import\.meta\.url\)+\.pathname/, [...products, 'bench', 'chaos', 'scripts', 'test']), [])
})

test("the image's files do not keep the modes of the checkout", async (t) => {
  const [build, image] = read('Dockerfile')
    .split(/^FROM .*/m)
    .slice(1)
  t.match(build, /^RUN chmod -R a\+rX /m)
  t.notMatch(image, /^COPY (?!--from=build )/m)
})

test("the Dockerfile requests the builder's own CPU, with a fallback for builders that do not name it", async (t) => {
  const [fallback, build, image] = read('Dockerfile').match(/^(ARG|FROM) \S+/gm) ?? []
  t.equal(fallback, 'ARG FALLBACK_PLATFORM=linux', "Docker's classic builder rejects an empty platform")
  t.match(build, /^FROM --platform=\$\{BUILDPLATFORM:-\$FALLBACK_PLATFORM\}$/, 'Buildah 1.28 rejects a literal linux')
  t.match(image, /^FROM node:/, "the image itself is for the target's CPU")
})

test("the image's build installs only the development dependencies that it needs", async (t) => {
  const removed: string[] = read('Dockerfile').match(/(?<=devDependencies\.)\S+/g) ?? []
  const kept = Object.keys(JSON.parse(read('package.json')).devDependencies).filter((name) => !removed.includes(name))
  t.strictSame(kept, ['@fastify/swagger', '@types/node', '@typescript/native', 'esbuild', 'lru-cache'])
})
