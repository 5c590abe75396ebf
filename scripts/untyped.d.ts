/** Declares what the JavaScript in scripts/, bench/ and site/ uses, and `npm ci` installs no types for. */

// `npm run site` and `npm run bench -- next` install these themselves. A declaration takes precedence over an installed
// package, so `npm run lint` has the same result before and after.
declare module 'github-slugger'
declare module 'markdown-it'
declare module 'next/server'
declare module 'parse5'
declare module 'typedoc'
declare module 'typedoc-plugin-markdown'
declare module 'vitepress'
declare module 'vitepress/theme'
declare module '*.css'

/** Next.js adds this option to `fetch`. */
interface RequestInit {
  next?: { revalidate: number; tags: string[] }
}

/** The load generators use these undocumented methods, which skip the checks of `write` and `toString`. */
interface Buffer {
  latin1Write(text: string, at: number): number
  latin1Slice(from: number, to: number): string
}
