/** Connects the requests of the client port to the client list and the slow log. */
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyInstance } from 'fastify'
import type { Authorizer } from '../auth/authorizer.ts'
import type { AccessRequest } from '../auth/principal.ts'
import { accessTokenNameOf } from '../auth/visibility.ts'
import { servingEvent } from '../net/tls-server.ts'
import type { ClientList, ClientRecord } from '../observability/client-list.ts'
import type { SlowLog } from '../observability/slow-log.ts'
import type { Scans } from '../scans/scans.ts'

/** The most characters of a User-Agent header that serve as the name of its connection. */
export const userAgentCharsMax = 256

export interface HttpClientsOptions {
  readonly clients: ClientList
  readonly slowLog: SlowLog
  readonly authorizer: Authorizer
  readonly scans: Scans
}

export class HttpClients {
  readonly #options: HttpClientsOptions

  constructor(options: HttpClientsOptions) {
    this.#options = options
  }

  /** Lists a listener's connections, including those that send no command. */
  watch(app: FastifyInstance): void {
    app.server.on(servingEvent(app.server), (socket: Socket) => this.#options.clients.of(socket, 'http'))
    app.addHook('onRequest', ({ raw }, _reply, done) => {
      if (raw.url?.startsWith('/v1/') || raw.url === '/metrics') this.identify(raw)
      done()
    })
  }

  /** Returns the record of an authenticated request's connection, with the request's name and access token. */
  identify(request: IncomingMessage): ClientRecord {
    const { clients, authorizer } = this.#options
    const record = clients.of(request.socket, 'http')
    const agent = request.headers['user-agent']
    // Copy the start of a long header, because a slice would keep all of it in memory.
    if (agent) record.name = agent.length > userAgentCharsMax ? [...agent.slice(0, userAgentCharsMax)].join('') : agent
    record.accessToken = accessTokenNameOf(authorizer.principalOf(request))
    return record
  }

  /** Counts one command of a request, and returns its sender. */
  countCommand(request: IncomingMessage): ClientRecord {
    const record = this.identify(request)
    record.commands++
    return record
  }

  /** Returns the operations on whole caches for a request, such that a slow one is added to the slow log. */
  scansFor(
    request: IncomingMessage,
    { type: command, cache }: AccessRequest,
  ): Pick<Scans, 'keys' | 'count' | 'clear' | 'invalidate'> {
    const { scans, slowLog, clients } = this.#options
    const client = this.countCommand(request)
    const startedAt = clients.now()
    const timed = async <Result>(running: Promise<Result>): Promise<Result> => {
      let error: string | undefined
      try {
        return await running
      } catch (thrown) {
        error = thrown instanceof RingholdError ? thrown.code : 'RINGHOLD_INTERNAL'
        throw thrown
      } finally {
        const durationMs = clients.now() - startedAt
        if (error !== 'RINGHOLD_BAD_CACHE')
          slowLog.addIfSlow({ durationMs, command, cache, bytes: 0, waitedFor: 'execution', error, client })
      }
    }
    return {
      keys: (...all) => timed(scans.keys(...all)),
      count: (...all) => timed(scans.count(...all)),
      clear: (...all) => timed(scans.clear(...all)),
      invalidate: (...all) => timed(scans.invalidate(...all)),
    }
  }
}
