/** A Node.js module hook that resolves `k6` imports to the replacements in this folder. */
import type { ResolveHook } from 'node:module'

export const resolve: ResolveHook = (specifier, context, next) => {
  const [, name] = /^k6(?:\/(\w+))?$/.exec(specifier) ?? []
  if (specifier !== 'k6' && name === undefined) return next(specifier, context)
  return { url: new URL(`${name ?? 'k6'}.ts`, import.meta.url).href, shortCircuit: true }
}
