/**
 * Authenticates and authorizes every client request and upgrade. It checks the Host, Origin and access token to find
 * the principal and then checks each command against that principal's permissions.
 *
 * Without an access token file, all clients share one unrestricted principal, and a check costs one comparison.
 */
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { headerNames, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyBaseLogger } from 'fastify'
import { WatchedFiles } from '../config/watched-files.ts'
import { AccessTokenError } from '../net/problems.ts'
import { quoted } from '../net/validation-errors.ts'
import type { Notice } from '../observability/health.ts'
import { commandCountOf, shortenKeyBatch } from '../replication/wire/program-head.ts'
import { Audit } from './audit.ts'
import { type ChannelAction, forbiddenChannel, mayUseChannel } from './channels.ts'
import { isForeign, isServed } from './hosts.ts'
import { type AccessRequest, allowed, forbidden, type Principal, RateLimits, unrestricted } from './principal.ts'
import { TokenList } from './token-list.ts'
import { auditNameOf } from './visibility.ts'

/** Paths that need no access token and accept any Host: health probes, and pages for browsers that contain no data. */
export const openPaths: ReadonlySet<string> = new Set(['/', '/docs', '/openapi.json', '/livez', '/readyz'])

export interface AuthorizerOptions {
  /** The path of the access token file. If undefined, authentication is off. */
  readonly tokens: string | undefined
  /** Host names that the node accepts, in addition to IP addresses and private names. */
  readonly hosts: readonly string[]
  readonly logger: FastifyBaseLogger
}

/** The parts of a request that identify its principal. */
type Credentials = Pick<IncomingMessage, 'headers' | 'socket'>

/**
 * The last authentication result of a connection, cached because its next request usually has the same access token.
 */
interface CachedAuthentication {
  readonly authorization: string | undefined
  readonly list: TokenList
  readonly principal: Principal
}

/** The most Host header values that are remembered as accepted, so that most requests skip the full check. */
const knownHostsMax = 64

const noAccessNotice: Notice = {
  code: 'no-access-tokens',
  text: 'the access token file (RINGHOLD_TOKENS) is empty or grants no permission, so every client is refused',
  advice: 'Restore the file, or add an access token with `ringhold token NAME write --file FILE`.',
}

/** Names only the lines, because the health report needs no access token. */
function truncationNotice(lines: readonly number[]): Notice {
  return {
    code: 'truncated-permissions',
    text: `the access token file (RINGHOLD_TOKENS) has "#" inside a word in ${lines.length === 1 ? 'line' : 'lines'} ${lines.join(', ')}, so the rest is a comment, and any restriction there does not apply`,
    advice: 'End the channel with * instead, as in publish=socket.io*, or put a space before an intended comment.',
  }
}

export class Authorizer {
  readonly files: WatchedFiles | undefined
  readonly audit: Audit
  readonly rateLimits = new RateLimits(undefined, (name) => this.audit.throttled(name))
  readonly #names: Set<string>
  readonly #knownHosts = new Set<string>()
  readonly #known = new WeakMap<Socket, CachedAuthentication>()
  /** The callbacks to run when a principal is revoked. */
  readonly #revocationCallbacks = new Map<() => void, Principal>()
  #list: TokenList | undefined

  /** Throws RINGHOLD_BAD_CONFIG if the access token file cannot be read. */
  constructor({ tokens, hosts, logger }: AuthorizerOptions) {
    this.audit = new Audit({ logger })
    this.#names = new Set(hosts.map((host) => host.toLowerCase()))
    if (tokens === undefined) return
    this.files = new WatchedFiles({
      paths: { RINGHOLD_TOKENS: tokens },
      use: ({ RINGHOLD_TOKENS: text = '' }) => {
        this.#list = new TokenList(text, this.#list)
        for (const [end, principal] of this.#revocationCallbacks) {
          if (this.#list.has(principal)) continue
          this.#revocationCallbacks.delete(end)
          end()
        }
      },
      warnings: () => this.notices.map(({ text, advice }) => `${text}. ${advice}`),
    })
  }

  /**
   * The notices for operators about the access token file. The node uses even a file that locks out every client, to
   * fail closed.
   */
  get notices(): readonly Notice[] {
    const lines = this.#list?.truncatedLines ?? []
    const notices = lines.length > 0 ? [truncationNotice(lines)] : []
    return this.#list?.grantsNothing ? [noAccessNotice, ...notices] : notices
  }

  /** The access tokens in use, or undefined if authentication is off. */
  get tokens(): Pick<TokenList, 'digest' | 'servesAnonymous'> | undefined {
    return this.#list
  }

  /** Adds the host name of an advertised URL to the accepted names. */
  allowHostOf(url: string): void {
    this.#names.add(new URL(url).hostname.toLowerCase())
  }

  /**
   * Calls `end` when the request's access token is removed or its permissions change. Returns a function that
   * unsubscribes.
   */
  whenRevoked(request: Credentials, end: () => void): () => void {
    const principal = this.principalOf(request)
    if (principal !== unrestricted) this.#revocationCallbacks.set(end, principal)
    return () => this.#revocationCallbacks.delete(end)
  }

  /** Returns the error that rejects a request before routing (Host, Origin or access token), or undefined. */
  refusal(request: IncomingMessage): RingholdError | undefined {
    try {
      this.#checkNames(request)
      this.principalOf(request)
      return undefined
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      if (openPaths.has((request.url as string).split('?', 1)[0] as string)) return undefined
      // Before a client sends its access token to an advertised address, it checks that its fleet answers there.
      const { url, headers } = request
      const isProbe = url === '/v1/topology' && headerNames.fleetId in headers && headers.authorization === undefined
      if (!isProbe) this.audit.refused(error.code, { address: request.socket.remoteAddress })
      return error
    }
  }

  /** Returns the principal that sent a request. Throws RINGHOLD_UNAUTHORIZED. */
  principalOf({ headers: { authorization }, socket }: Credentials): Principal {
    const list = this.#list
    if (list === undefined) return unrestricted
    const known = this.#known.get(socket)
    if (known?.list === list && known.authorization === authorization) return known.principal
    const principal = authenticate(list, authorization)
    if (principal === undefined) {
      const detail = isEmpty(authorization)
        ? 'the request has no access token; send one as "Authorization: Bearer <token>"'
        : 'the Authorization header does not contain an access token that this node accepts'
      // A request with another authentication scheme counts as one without an access token (RFC 6750 §3.1).
      const challenge = /^Bearer +\S/i.test(authorization ?? '') ? 'Bearer error="invalid_token"' : 'Bearer'
      throw new AccessTokenError('RINGHOLD_UNAUTHORIZED', detail, challenge)
    }
    this.#known.set(socket, { authorization, list, principal })
    return principal
  }

  /** Returns the principal of a request for an open path, or undefined if any other path would refuse the request. */
  optionalPrincipalOf(request: IncomingMessage): Principal | undefined {
    try {
      this.#checkNames(request)
      return this.principalOf(request)
    } catch (error) {
      if (error instanceof RingholdError) return undefined
      throw error
    }
  }

  /** Returns whether a request has a permission. It has none if its access token was revoked meanwhile. */
  allows(request: Credentials, access: AccessRequest): boolean {
    const list = this.#list
    const principal = list === undefined ? unrestricted : authenticate(list, request.headers.authorization)
    return principal !== undefined && allowed(principal, access)
  }

  /**
   * Authorizes a command of an HTTP request, and writes clears and invalidations to the audit log. Throws like `principalOf`
   * and `check`.
   */
  authorize(request: IncomingMessage, access: AccessRequest): void {
    const principal = this.principalOf(request)
    this.check(principal, access)
    const { type, cache } = access
    if (type !== 'clear' && type !== 'invalidate') return
    this.audit.done(type, cache, auditNameOf(principal, request.socket.remoteAddress))
  }

  /**
   * Throws RINGHOLD_FORBIDDEN if the principal may not run the command, or RINGHOLD_QUOTA_EXCEEDED if it is over its
   * rate limit. A key batch is shortened to the commands that the limit allows.
   */
  check(principal: Principal, access: AccessRequest): void {
    if (principal === unrestricted) return
    this.checkPermission(principal, access)
    this.rateLimits.take(principal)
    const others = commandCountOf(access.operation) - 1
    if (others <= 0) return
    const admitted = this.rateLimits.takeAvailable(principal, others, true)
    if (admitted < others) this.rateLimits.onThrottled(principal.name)
    shortenKeyBatch(access.operation as Uint8Array, 1 + admitted)
  }

  /** Throws RINGHOLD_FORBIDDEN if the principal may not run the command. */
  checkPermission(principal: Principal, access: AccessRequest): void {
    if (allowed(principal, access)) return
    this.audit.denied(principal.name, access.type)
    throw forbidden(principal, access, principal !== this.#list?.anonymous)
  }

  /**
   * Throws RINGHOLD_FORBIDDEN unless the principal may use a channel. For a pattern, `channel` is undefined, and the
   * caller must filter the deliveries.
   */
  checkChannel(principal: Principal, action: ChannelAction, channel: string | undefined): void {
    if (mayUseChannel(principal, action, channel)) return
    this.audit.denied(principal.name, action)
    throw forbiddenChannel(principal, action, channel, principal !== this.#list?.anonymous)
  }

  /** Throws RINGHOLD_FORBIDDEN unless a principal has the admin permission for the whole node. */
  checkAdmin({ name, scope }: Principal, action: string): void {
    if (scope === 'admin') return
    this.audit.denied(name, action)
    const detail = `"${name}" may not ${action}; use an access token with the admin permission, not only for single caches`
    const challenge = name === 'anonymous' ? 'Bearer' : 'Bearer error="insufficient_scope", scope="admin"'
    throw new AccessTokenError('RINGHOLD_FORBIDDEN', detail, challenge)
  }

  #checkNames({ headers: { host, origin } }: IncomingMessage): void {
    if (origin !== undefined && isForeign(origin, host)) {
      throw new RingholdError('RINGHOLD_FORBIDDEN', {
        detail: `cross-origin requests are not allowed: Origin ${quoted(origin)} does not match the Host header`,
      })
    }
    // HTTP/1.0 clients may omit the Host header. Browsers never do.
    if (host === undefined || this.#knownHosts.has(host)) return
    if (!isServed(host, this.#names)) throw new RingholdError('RINGHOLD_WRONG_HOST')
    if (this.#knownHosts.size < knownHostsMax) this.#knownHosts.add(host)
  }
}

function authenticate(list: TokenList, authorization = ''): Principal | undefined {
  if (isEmpty(authorization)) return list.anonymous
  const [, token] = /^Bearer +(\S+) *$/i.exec(authorization) ?? []
  return token === undefined ? undefined : list.passOf(token)
}

/** Returns whether a credential is missing or empty. Many clients send an empty one if their password is not set. */
function isEmpty(authorization = ''): boolean {
  return /^(Bearer ?)?$/i.test(authorization)
}
