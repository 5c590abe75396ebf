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
import { checkCacheName, RingholdError } from '@ringhold/sdk/protocol'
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
  /** The principal for clients without an access token. If undefined, they are refused. */
  readonly anonymous: Principal | undefined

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
      const bad = (what: string) =>
        new RingholdError('RINGHOLD_BAD_CONFIG', {
          detail: `RINGHOLD_TOKENS: line ${at + 1}: ${what.replace(tokenPattern, 'rh_…')}`,
        })
      if (!namePattern.test(name))
        throw bad(
          `"${name}" is not a valid name; the name must have 1 to 64 letters, digits, dots, underscores or hyphens, and start with a letter or digit, such as "shop"`,
        )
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
    return [...this.#principals.values()].every(
      ({ scope, caches, channels }) =>
        channels === undefined && [scope, ...caches.values()].every((one) => one === 'none'),
    )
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
 * invalid.
 */
export function lineOf(name: string, token: string, permissionWords: readonly string[]): string {
  const line = [name, `sha256:${hashOf(token).toString('hex')}`, ...permissionWords].join(' ')
  new TokenList(line)
  return line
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
