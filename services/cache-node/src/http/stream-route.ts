import { RingholdError, upgradeProtocol } from '@ringhold/sdk/protocol'
import type { FastifyPluginCallback } from 'fastify'

const schema = {
  summary: 'Upgrade the connection to the binary protocol that the SDK uses',
  fields: { upgrade: upgradeProtocol },
  replies: { 101: 'The connection now uses the binary protocol.' },
}

/** GET /v1/stream is for clients that upgrade their connection; who comes without that wish hears what it takes. */
export const streamRoute: FastifyPluginCallback = (app, _options, done) => {
  app.get('/v1/stream', { schema }, async ({ raw }, reply) => {
    // Node does not close a connection of HTTP/1.0 by itself where a reply has a Connection of its own.
    const connection = raw.httpVersion === '1.0' ? 'upgrade, close' : 'upgrade'
    reply.header('upgrade', upgradeProtocol).header('connection', connection)
    throw new RingholdError('RINGHOLD_UPGRADE_REQUIRED')
  })
  done()
}
