import type { AddressInfo } from 'node:net'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyInstance } from 'fastify'

export interface ListenAddress {
  readonly host: string
  readonly port: number
  /** The environment variable that sets the port. Error messages name it. */
  readonly variable: string
}

/**
 * The TCP accept backlog. When it is full, the operating systems of further clients retry after a second. With a longer
 * backlog, every client of an overloaded node would time out before its connection is accepted. The kernel may impose a
 * lower limit (net.core.somaxconn).
 */
const backlog = 511

/** Starts listening and returns the bound port. Rejects with RINGHOLD_PORT_IN_USE or RINGHOLD_BAD_CONFIG. */
export async function listenOn(app: FastifyInstance, { host, port, variable }: ListenAddress): Promise<number> {
  try {
    await app.listen({ host, port, backlog, listenTextResolver: (address) => `${variable} ${address}` })
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'EADDRINUSE') {
      throw new RingholdError('RINGHOLD_PORT_IN_USE', {
        detail: `${variable}: port ${port} on ${host} is already in use`,
        cause,
      })
    }
    const isOurs = ['EADDRNOTAVAIL', 'EACCES', 'ENOTFOUND', 'EAI_AGAIN', 'EINVAL'].includes(code ?? '')
    if (!isOurs) throw cause
    const detail = `cannot listen on RINGHOLD_HOST ${host}, ${variable} ${port} (${code})`
    throw new RingholdError('RINGHOLD_BAD_CONFIG', { detail, cause })
  }
  return (app.server.address() as AddressInfo).port
}
