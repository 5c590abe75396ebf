/**
 * Starts a single node that serves streams and POST /v1/commands on real sockets. The test chooses the ring's members.
 */

import type { AddressInfo } from 'node:net'
import { connect, type Socket } from 'node:net'
import { pino } from 'pino'
import { healthRoutes } from '#node/http/admin/health-routes.js'
import type { Accounts } from '#node/memory/accounts.js'
import { newListener } from '#node/net/listener.js'
import { commandsRoute } from '#node/session/commands-route.js'
import type { SessionHandler } from '#node/session/handler.js'
import { Streams, type StreamTimeouts } from '#node/session/streams.js'
import { commandsOffer, upgradeTo } from '#node/session/upgrade.js'
import { defaultLimits } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { expectReturned, loansIn } from '../end-node.ts'
import { restApp } from '../http/rest-app.ts'
import { smallAccounts } from '../memory/small-accounts.ts'
import { FrameRecorder, helloBytes } from './frames.ts'
import { handlerDefaults } from './handler-defaults.ts'

export async function streamNode(
  t: Test,
  { timeouts, members }: { timeouts?: StreamTimeouts; members?: string[] } = {},
) {
  const rest = restApp(t, members)
  const accounts: Accounts = smallAccounts()
  const handler: SessionHandler = {
    self: 'n1',
    limits: defaultLimits,
    accounts,
    execute: (command, origin, sink, heardAt) => rest.execute(command, origin, sink, heardAt),
    ringChecksum: () => rest.ring.checksum,
    ...handlerDefaults,
    onFault: (error) => t.fail(String(error)),
  }
  const streams = new Streams({ ...(timeouts && { timeouts }) })
  const handlerOf = () => handler
  const offers = [commandsOffer({ streams, refusal: () => undefined, handlerOf })]
  const app = newListener({ self: 'n1', logger: pino({ level: 'silent' }) })
  upgradeTo(app.server, offers, 'n1')
  app.register(commandsRoute, { handlerOf })
  app.register(healthRoutes, { unreadiness: () => undefined })
  await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(async () => {
    streams.destroy()
    app.server.closeAllConnections()
    await app.close()
    await expectReturned(() => loansIn(accounts))
  })
  const { port } = app.server.address() as AddressInfo
  return { streams, accounts, app, port, url: `http://127.0.0.1:${port}`, rest }
}

export const upgradeRequest =
  'GET /v1/stream HTTP/1.1\r\nhost: n1\r\nconnection: Upgrade\r\nupgrade: ringhold/1\r\n\r\n'

export interface RawStream {
  readonly socket: Socket
  readonly listener: FrameRecorder
  readonly isClosed: () => boolean
}

/** Opens a connection and upgrades it without the SDK. With `greet: false`, it sends no hello frame. */
export async function openStream(t: Test, port: number, { greet = true } = {}): Promise<RawStream> {
  const listener = new FrameRecorder()
  const socket = connect(port, '127.0.0.1')
  let isClosed = false
  let head = ''
  socket.on('error', () => {})
  socket.on('close', () => {
    isClosed = true
  })
  socket.on('data', (chunk: Buffer) => {
    if (head.endsWith('\r\n\r\n')) return listener.receive(chunk)
    const end = chunk.indexOf('\r\n\r\n')
    head += chunk.subarray(0, end < 0 ? chunk.length : end + 4).toString('latin1')
    if (end >= 0 && chunk.length > end + 4) listener.receive(chunk.subarray(end + 4))
  })
  t.teardown(() => socket.destroy())
  socket.write(upgradeRequest)
  if (greet) socket.write(helloBytes())
  await until(() => listener.frames.length > 0 || isClosed, 'the hello frame of the node')
  return { socket, listener, isClosed: () => isClosed }
}
