/**
 * The gate of the listener for clients. Nobody passes it without being looked at:
 *
 *      request or upgrade ─► admit: Host, Origin, token ─► pass ─► check: may this pass do that command? ─► execute
 *
 * Without a file of tokens everybody has the same pass, and a check is one comparison.
 */
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyBaseLogger } from 'fastify'
import { WatchedFiles } from '../config/watched-files.ts'
import { beatEveryMs, Overload } from '../net/load-shedding.ts'
import { TurnClock } from '../net/slice.ts'
import { quoted } from '../net/validation-errors.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import { Audit } from './audit.ts'
import { isForeign, isServed } from './hosts.ts'
import { type Asked, allowed, everybody, forbidden, type Pass, Quotas } from './pass.ts'
import { TokenList } from './token-list.ts'

/** Whoever watches over nodes has no token, and calls them by any name. What browsers open by themselves has no data. */
export const openPaths: ReadonlySet<string> = new Set(['/', '/docs', '/openapi.json', '/livez', '/readyz'])

export interface GateOptions {
  /** The file of tokens; undefined: nobody needs one. */
  readonly tokens: string | undefined
  /** Names under which the node serves, beside those that nobody else can have. */
  readonly hosts: readonly string[]
  readonly logger: FastifyBaseLogger
}

/** What was found out about a connection, which mostly shows the same token again. */
interface Known {
  readonly authorization: string | undefined
  readonly list: TokenList
  readonly pass: Pass
}

/** Hosts that were found good, so that most requests cost one look-up. */
const knownHostsMax = 64
/** Made once: many are sent away while there is too much to do. */
const overloaded = new RingholdError('RINGHOLD_OVERLOADED', { retryAfterMs: 1_000 })

export class Gate {
  readonly files: WatchedFiles | undefined
  readonly audit: Audit
  readonly #names: Set<string>
  readonly #knownHosts = new Set<string>()
  readonly #known = new WeakMap<Socket, Known>()
  readonly #quotas = new Quotas()
  readonly #overload = new Overload({ turns: new TurnClock(), now: () => performance.now() })
  /** What ends with a pass. */
  readonly #ends = new Map<() => void, Pass>()
  #list: TokenList | undefined

  /** Throws RINGHOLD_BAD_CONFIG for a file of tokens that cannot be read. */
  constructor({ tokens, hosts, logger }: GateOptions) {
    this.audit = new Audit({ logger })
    this.#names = new Set(hosts.map((host) => host.toLowerCase()))
    if (tokens === undefined) return
    this.files = new WatchedFiles({
      paths: { RINGHOLD_TOKENS: tokens },
      use: ({ RINGHOLD_TOKENS: text = '' }) => {
        this.#list = new TokenList(text, this.#list)
        for (const [end, pass] of this.#ends) {
          if (this.#list.has(pass)) continue
          this.#ends.delete(end)
          end()
        }
      },
    })
  }

  /** watch looks for as long as the node lives whether it keeps up, and returns what ends that. */
  watch(timer: Pick<SharedTimer, 'every'>): () => void {
    this.#overload.beat()
    return timer.every(beatEveryMs, () => this.#overload.beat())
  }

  /** serveAs adds the name in a URL that the node advertises. */
  serveAs(url: string): void {
    this.#names.add(new URL(url).hostname.toLowerCase())
  }

  /** whenRevoked has `end` called once the sender of a request may not do any more what it might then. It returns what forgets that. */
  whenRevoked(request: IncomingMessage, end: () => void): () => void {
    const pass = this.passOf(request)
    if (pass !== everybody) this.#ends.set(end, pass)
    return () => this.#ends.delete(end)
  }

  /** refusal is why a request is sent away before anybody looks at what it wants; undefined: it is not. */
  refusal(request: IncomingMessage): RingholdError | undefined {
    try {
      if (isForEntries(request) && this.#overload.sheds()) throw overloaded
      this.#checkNames(request)
      this.passOf(request)
      return undefined
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      if (openPaths.has((request.url as string).split('?', 1)[0] as string)) return undefined
      this.audit.refused(error.code, { address: request.socket.remoteAddress })
      return error
    }
  }

  /** passOf returns what the sender of a request may do. Throws RINGHOLD_UNAUTHORIZED. */
  passOf({ headers: { authorization }, socket }: IncomingMessage): Pass {
    const list = this.#list
    if (list === undefined) return everybody
    const known = this.#known.get(socket)
    if (known?.list === list && known.authorization === authorization) return known.pass
    const pass = passIn(list, authorization)
    if (pass === undefined) {
      const detail =
        authorization === undefined
          ? 'the request has no access token; send one as "Authorization: Bearer <token>"'
          : 'the Authorization header does not contain an access token that this node accepts'
      throw new RingholdError('RINGHOLD_UNAUTHORIZED', { detail })
    }
    this.#known.set(socket, { authorization, list, pass })
    return pass
  }

  /** enter checks a command that comes with a request, and notes it where it concerns many keys. Throws as passOf and check do. */
  enter(request: IncomingMessage, asked: Asked): void {
    const pass = this.passOf(request)
    this.check(pass, asked)
    const { type, cache } = asked
    if (type !== 'clear' && type !== 'invalidate') return
    this.audit.done(type, cache, pass === everybody ? String(request.socket.remoteAddress) : pass.name)
  }

  /** check throws RINGHOLD_FORBIDDEN or RINGHOLD_QUOTA_EXCEEDED where a pass is not good for a command now. */
  check(pass: Pass, asked: Asked): void {
    if (pass === everybody) return
    if (!allowed(pass, asked)) {
      this.audit.refused('RINGHOLD_FORBIDDEN', { by: pass.name, command: asked.type })
      throw forbidden(pass, asked)
    }
    this.#quotas.take(pass)
  }

  #checkNames({ headers: { host, origin } }: IncomingMessage): void {
    if (origin !== undefined && isForeign(origin, host)) {
      throw new RingholdError('RINGHOLD_FORBIDDEN', {
        detail: `cross-origin requests are not allowed: Origin ${quoted(origin)} does not match the Host header`,
      })
    }
    // Programs that speak HTTP/1.0 may leave it out; browsers never do.
    if (host === undefined || this.#knownHosts.has(host)) return
    if (!isServed(host, this.#names)) throw new RingholdError('RINGHOLD_WRONG_HOST')
    if (this.#knownHosts.size < knownHostsMax) this.#knownHosts.add(host)
  }
}

/** Streams are slowed down by themselves: a node reads no more of them than it has time for. */
function isForEntries({ url = '' }: IncomingMessage): boolean {
  return url.startsWith('/v1/caches/')
}

function passIn(list: TokenList, authorization: string | undefined): Pass | undefined {
  if (authorization === undefined) return list.anonymous
  const [, token] = /^Bearer +(\S+) *$/i.exec(authorization) ?? []
  return token === undefined ? undefined : list.passOf(token)
}
