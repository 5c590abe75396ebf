/**
 * Serves the console's static files from disk: the modules compiled by `tsc`, and the HTML, CSS and icon beside their
 * sources.
 *
 *      /                             index.html, which loads the modules
 *      /console/browser/main.js      cli/dist/console/browser/main.js
 *      /output/format.js             one of the pure modules that also run in Node.js
 *      /sdk/ring/index.js            the SDK's ring, so that the page computes owners as applications do
 */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { home } from '../home.ts'

const compiled = new URL('dist/', home)
const sources = new URL('src/console/browser/', home)
const ring = new URL('./', import.meta.resolve('@ringhold/sdk/ring'))

const staticRoutes: readonly [path: RegExp, folder: URL, type: string][] = [
  [/^\/(index\.html)$/, sources, 'text/html; charset=utf-8'],
  [/^\/(style\.css)$/, sources, 'text/css; charset=utf-8'],
  [/^\/(icon\.svg)$/, sources, 'image/svg+xml'],
  [
    /^\/((?:console\/browser\/[a-z-]+|console\/(?:json-layout|key-search|name-text|refusal-watch)|diagnosis\/miss-(?:causes|prefixes)|key-pattern|output\/format|fleet\/cache-totals|doctor\/(?:keyspace|large-collections|oversized-keys))\.js)$/,
    compiled,
    'text/javascript; charset=utf-8',
  ],
  [/^\/sdk\/ring\/([a-z-]+\.js)$/, ring, 'text/javascript; charset=utf-8'],
]

export interface PageFile {
  readonly headers: Readonly<Record<string, string>>
  readonly body: Buffer
}

/** Returns the static file for a URL path, or undefined if there is none. */
export async function pageFile(path: string): Promise<PageFile | undefined> {
  const asked = path === '/' ? '/index.html' : path
  for (const [pattern, folder, type] of staticRoutes) {
    const name = pattern.exec(asked)?.[1]
    if (name === undefined) continue
    const body = await readFile(new URL(name, folder)).catch(() => undefined)
    if (!body) return undefined
    const policy = type.startsWith('text/html') && { 'content-security-policy': policyOf(body.toString()) }
    return { headers: { 'content-type': type, 'cache-control': 'no-cache', ...policy }, body }
  }
  return undefined
}

/**
 * Returns the page's Content Security Policy, which allows only the console's own files and forbids turning strings
 * into code. The inline import map is allowed by its hash.
 */
function policyOf(html: string): string {
  const map = /<script type="importmap">(.*?)<\/script>/s.exec(html)?.[1] ?? ''
  const hash = createHash('sha256').update(map).digest('base64')
  return [
    "default-src 'none'",
    `script-src 'self' 'sha256-${hash}'`,
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; ')
}
