/**
 * Parses settings in the forms that people type: with quotes and spaces, as lists, as booleans and as sizes. The node
 * and the CLI share these rules through `@ringhold/cache-node/internal/settings`.
 */
import { existsSync } from 'node:fs'
import { unquoted } from '@ringhold/sdk/internal/protocol'

export { booleanOf, unquoted, withoutCredentials } from '@ringhold/sdk/internal/protocol'

/** The values of RINGHOLD_HOST that stand for all of the machine's addresses. */
export const wildcards: ReadonlySet<string> = new Set(['0.0.0.0', '::', '*'])

/** The variables whose value may be a path. */
const pathVariables = /^RINGHOLD_(CACHES|SECRET_FILE|STATE_DIR|TOKENS|TLS_(CA|CERT|KEY))$/

/**
 * Returns a copy of the environment in which the RINGHOLD_* variables have no surrounding whitespace and quotes. Two
 * kinds of value stay unchanged: the fleet secret, which may contain quotes, and a path that exists as it is written.
 */
export function unquotedEnvironment(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const entries = Object.entries(environment).map(([name, value]) => {
    if (value === undefined || !name.startsWith('RINGHOLD_') || name === 'RINGHOLD_SECRET') return [name, value]
    return [name, pathVariables.test(name) && existsSync(value) ? value : unquoted(value)]
  })
  return Object.fromEntries(entries)
}

/** Matches a value that a shell, Kubernetes or a template should have replaced. */
export const placeholder = /^\$[A-Z_]+$|\$\{\w+[^}]*\}|\$\(\w+\)|^%\w+%$|\{\{.*\}\}/

/** Matches a line of an env file that assigns a secret. The `=` that pads base64 does not count. */
export const secretAssignment = /^\w*SECRET\w*=[^=]/i

/** Returns warnings about probable mistakes in RINGHOLD_SECRET. They never contain the secret. */
export function secretWarnings({ RINGHOLD_SECRET: secret = '' }: NodeJS.ProcessEnv): string[] {
  if (secretAssignment.test(secret)) return ['RINGHOLD_SECRET begins with a name and "=", which are part of the secret']
  if (placeholder.test(secret))
    return ['RINGHOLD_SECRET has a placeholder that was not replaced, which is easy to guess']
  if (existsSync(secret))
    return ['RINGHOLD_SECRET is the path of a file, and the path itself is the secret; use RINGHOLD_SECRET_FILE']
  if (/(^|[\s,])["']|["']([\s,]|$)/.test(secret))
    return [
      'RINGHOLD_SECRET begins or ends with a quote, which is part of the secret. A node that has the secret without the quotes cannot join',
    ]
  return /^[ \t]|[ \t]$/.test(secret)
    ? ['RINGHOLD_SECRET has surrounding spaces, which are not part of the secret']
    : []
}

/**
 * Splits a list of addresses at commas and whitespace, and removes the quotes around each item. A number after a space
 * stays with the previous item, so that `cache-1 7101` is rejected instead of being read as two hosts.
 */
export function listOf(text: string): string[] {
  const items = text.split(/,|\s(?!\s*\d+(?:[\s,]|$))/)
  return items.map((item) => item.trim().replace(/^["']|["']$/g, '')).filter((item) => item !== '')
}

/** Returns whether a value of RINGHOLD_MEMORY asks for the size that fits the container. */
export function isAuto(text = ''): boolean {
  return unquoted(text).toLowerCase() === 'auto'
}

/**
 * Parses a size such as `512mb` or `1.5 GiB` into bytes, in any letter case. Returns undefined for any other text. As in
 * redis.conf, the single letters k, m, g and t are powers of 1,000, and the longer units are powers of 1,024.
 */
export function bytesOf(text: string): number | undefined {
  const [, count, prefix, binary] = /^(\d+|\d*\.\d+)\s*(?:([kmgt])(ib|i|b)?|b|bytes)?$/i.exec(text) ?? []
  if (count === undefined) return undefined
  if (prefix === undefined) return count.includes('.') ? undefined : Number(count)
  const power = 'kmgt'.indexOf(prefix.toLowerCase()) + 1
  return Math.round(Number(count) * (binary === undefined ? 1000 : 1024) ** power)
}
