/**
 * Parses the access token file, which has one line per access token, as written by `ringhold token`. The file stores
 * only hashes.
 *
 *      # name      SHA-256 of the token    permissions          rate limit
 *      shop        sha256:9f86d081…        write
 *      reports     sha256:60303ae2…        read stock:write     500/s
 *      chat        sha256:fd61a03a…        none subscribe=chat.*
 *      anonymous                           read
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import { linesOf } from '../config/text-file.ts'
import { type ChannelGrant, parseChannelGrant } from './channels.ts'
import { type Permission, type Principal, permissions } from './principal.ts'

/**
 * The maximum number of access tokens in the file. The limit exists because authentication compares a client's access
 * token with every listed one.
 */
export const tokensMax = 1_000

/** The name of the principal for clients without an access token. */
const anonymous = 'anonymous'
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/
const hashPattern = /^sha256:([0-9a-f]{64})$/i
const rateLimitPattern = /^([1-9]\d{0,8})\/s$/i
/** Matches an access token, which a user may paste into the file by mistake and which must not reach the log. */
const tokenPattern = /rh_[\w-]{43}/g

interface HashedToken {
  readonly hash: Buffer
  readonly principal: Principal
}

export class TokenList {
  readonly #hashedTokens: readonly HashedToken[]
  /** The principals, by the text of their line in the file. */
  readonly #principals = new Map<string, Principal>()
  #digest: string | undefined
  /** The principal for clients without an access token. If undefined, they are refused. */
  readonly anonymous: Principal | undefined
  /** The numbers of the lines whose comment starts inside a word, as in `publish=a#b`. They may have lost permissions. */
  readonly truncatedLines: number[] = []

  /**
   * Parses an access token file. Lines that are unchanged from `before` keep their principal object. Throws
   * RINGHOLD_BAD_CONFIG with the number of an invalid line.
   */
  constructor(text: string, before?: TokenList) {
    const hashedTokens: HashedToken[] = []
    const names = new Set<string>()
    for (const [at, line] of linesOf(text).entries()) {
      const words = line.replace(/#.*/, '').split(/\s+/).filter(Boolean)
      if (words.length === 0) continue
      const [name = '', ...rest] = words
      const bad = (what: string) => badConfig(`RINGHOLD_TOKENS: line ${at + 1}: ${what}`)
      checkName(name, bad)
      if (/^[^#]*[^#\s]#/.test(line)) this.truncatedLines.push(at + 1)
      if (names.has(name)) throw bad(`the name "${name}" is used twice`)
      if (names.add(name).size > tokensMax) throw bad(`at most ${tokensMax} access tokens are allowed`)
      const [, hash] = name === anonymous ? [] : (hashPattern.exec(rest.shift() ?? '') ?? [])
      if (hash === undefined && name !== anonymous)
        throw bad(
          `"${name}" must be followed by "sha256:" and the 64 hexadecimal digits of the access token's hash, as in "shop sha256:9f86d081… write"; \`ringhold token\` writes such a line`,
        )
      const whole = words.join(' ')
      const known = before === undefined ? undefined : before.#principals.get(whole)
      const principal = known ?? parsePrincipal(name, rest, bad)
      this.#principals.set(whole, principal)
      if (hash === undefined) this.anonymous = principal
      else hashedTokens.push({ hash: Buffer.from(hash, 'hex'), principal })
    }
    this.#hashedTokens = hashedTokens
  }

  /** Whether the file gives no client any permission, for example because it is empty or has only comments. */
  get grantsNothing(): boolean {
    return ![...this.#principals.values()].some(hasPermission)
  }

  /** Whether a client without an access token has any permission. */
  get servesAnonymous(): boolean {
    return this.anonymous !== undefined && hasPermission(this.anonymous)
  }

  /** A digest that is equal for files that grant the same, whatever their comments, spacing, order and line ends. */
  get digest(): string {
    if (this.#digest === undefined) {
      const lines = this.#hashedTokens.map(({ hash, principal }) => `${hash.toString('hex')} ${textOf(principal)}`)
      if (this.anonymous !== undefined) lines.push(textOf(this.anonymous))
      this.#digest = hashOf(lines.sort().join('\n')).toString('hex', 0, 8)
    }
    return this.#digest
  }

  /** Returns whether a principal from an earlier version of the file is still listed, with its line unchanged. */
  has(principal: Principal): boolean {
    return [...this.#principals.values()].includes(principal)
  }

  /**
   * Returns the principal of an access token, or undefined if the token is unknown. The comparison takes constant time.
   */
  passOf(token: string): Principal | undefined {
    const hash = hashOf(token)
    let principal: Principal | undefined
    for (const listed of this.#hashedTokens) if (timingSafeEqual(listed.hash, hash)) principal = listed.principal
    return principal
  }
}

/**
 * Returns the line to add to the file for an access token. Throws RINGHOLD_BAD_CONFIG if the name or permissions are
 * invalid, or if the line would not grant exactly those permissions.
 */
export function lineOf(name: string, token: string, permissionWords: readonly string[]): string {
  checkName(name, badConfig)
  for (const word of permissionWords) checkWritable(word)
  const line = [name, `sha256:${hashOf(token).toString('hex')}`, ...permissionWords].join(' ')
  new TokenList(line)
  checkConsistent(permissionWords.flatMap((word) => word.split(/\s+/)).filter(Boolean))
  return line
}

function badConfig(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail: detail.replace(tokenPattern, 'rh_…') })
}

function checkName(name: string, bad: (what: string) => RingholdError): void {
  if (namePattern.test(name)) return
  throw bad(
    `${JSON.stringify(name)} is not a valid name; the name must have 1 to 64 letters, digits, dots, underscores or hyphens, and start with a letter or digit, such as "shop"`,
  )
}

/** Throws if a permission would be read differently from the file. */
function checkWritable(word: string): void {
  const refuse = (problem: string) => badConfig(`${JSON.stringify(word)} ${problem}`)
  const advice = 'end the channel with * before it, as in'
  if (/[\r\n]/.test(word)) throw refuse('contains a line break; give each permission as an argument of its own')
  if (word.includes('#'))
    throw refuse(`contains "#", which starts a comment in the access token file; ${advice} publish=socket.io*`)
  if (/=[^\s*]*\s(?!\s*(publish|subscribe)=)/i.test(word))
    throw refuse(`has a space in its channel, which ends a word in the access token file; ${advice} publish=news*`)
}

/** Throws if a word cancels an earlier one. `read write` does not, because `write` includes `read`. */
function checkConsistent(words: readonly string[]): void {
  const earlier = new Map<string, { readonly word: string; readonly value: number }>()
  for (const word of words) {
    const { scope, caches, perSecond, channels } = parsePrincipal('', [word], badConfig)
    if (channels !== undefined) continue
    const [cache, permission] = [...caches][0] ?? ['*', scope]
    const [subject, value] = perSecond === undefined ? [cache, permissions.indexOf(permission)] : ['/s', perSecond]
    const before = earlier.get(subject) ?? { word, value }
    const isIncluded = perSecond === undefined && before.value > 0 && before.value < value
    if (before.value !== value && !isIncluded)
      throw badConfig(`"${word}" would cancel "${before.word}"; give only one of them`)
    earlier.set(subject, { word, value })
  }
}

function hasPermission({ scope, caches, channels }: Principal): boolean {
  return channels !== undefined || [scope, ...caches.values()].some((one) => one !== 'none')
}

/** Returns a principal's name and permissions, in a form that does not depend on the order of its words. */
function textOf({ name, scope, caches, channels = [], perSecond }: Principal): string {
  const grants = [...caches, ...channels].map((grant) => JSON.stringify(grant))
  return JSON.stringify([name, scope, perSecond, grants.sort()])
}

function hashOf(token: string): Buffer {
  return createHash('sha256').update(token).digest()
}

function parsePrincipal(
  name: string,
  permissionWords: readonly string[],
  bad: (what: string) => RingholdError,
): Principal {
  const caches = new Map<string, Permission>()
  const channels: ChannelGrant[] = []
  let scope: Permission = 'none'
  let perSecond: number | undefined
  for (const permissionWord of permissionWords) {
    const [, rateLimit] = rateLimitPattern.exec(permissionWord) ?? []
    const [word = '', cache] = permissionWord.split(':').reverse()
    const given = permissions.find((known) => known === word.toLowerCase())
    const grant = parseChannelGrant(permissionWord)
    if (rateLimit !== undefined) perSecond = Number(rateLimit)
    else if (grant !== undefined) channels.push(grant)
    else if (given === undefined || permissionWord.split(':').length > 2)
      throw bad(
        `"${permissionWord}" is not a permission; use none, read, write or admin, CACHE:read for one cache, publish=CHANNEL or subscribe=PREFIX* for channels, or a rate limit such as 500/s`,
      )
    else if (cache === undefined) scope = given
    else {
      try {
        checkCacheName(cache)
      } catch {
        throw bad(`"${cache}" is not a valid cache name; use lowercase letters, digits, "_" or "-", as in stock:read`)
      }
      caches.set(cache, given)
    }
  }
  return { name, scope, caches, perSecond, ...(channels.length > 0 && { channels }) }
}
