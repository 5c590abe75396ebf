/** The client side of the control socket, which commands use to talk to the local fleet's supervisor. */

import { createConnection } from 'node:net'
import { leaveMsMax } from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { ownCommand } from '../fleet/own-command.ts'
import { type ControlReply, type ControlRequest, type ControlResult, messageBytesMax } from './control-protocol.ts'
import type { StateFolder } from './state-folder.ts'
import { isStopSignal } from './stop-signals.ts'

/** Timeout for the supervisor's reply. A request that stops a node gracefully also gets the time for its handover. */
const replyWithinMs = 45_000

/**
 * Sends one request to the supervisor and returns the result. Rejects with RINGHOLD_NO_LOCAL_FLEET if no supervisor is
 * listening, or with the error that the supervisor returns.
 */
export async function askSupervisor<R extends ControlRequest>(
  folder: StateFolder,
  request: R,
): Promise<ControlResult[R['action']]> {
  const extraMs = request.action === 'kill' && isStopSignal(request.signal) ? leaveMsMax : 0
  const reply = JSON.parse(
    await exchange(folder, `${JSON.stringify(request)}\n`, replyWithinMs + extraMs),
  ) as ControlReply
  if (reply.ok) return reply.result as ControlResult[R['action']]
  throw new RingholdError(reply.code, { detail: reply.detail, advice: reply.advice })
}

/** Forwards a request of the web console, which may start and stop nodes, but not read or change their settings. */
export async function askForConsole(folder: StateFolder, request: unknown): Promise<unknown> {
  const { action, node, name, signal } = request as Record<string, unknown>
  if (action === 'status' || action === 'add' || action === 'start' || action === 'kill')
    return askSupervisor(folder, { action, node, name, signal } as ControlRequest)
  throw new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `invalid request: the console has no action ${JSON.stringify(action)}`,
  })
}

/** Returns true if a supervisor is listening on the state directory's control socket. */
export function isSupervised(folder: StateFolder): Promise<boolean> {
  return new Promise((resolve) => {
    const path = folder.supervisorPath
    if (path === undefined) return resolve(false)
    const socket = createConnection(path)
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(false))
  })
}

function exchange(folder: StateFolder, line: string, timeoutMs: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const path = folder.supervisorPath
    if (path === undefined) return reject(noLocalFleet(folder))
    let text = ''
    const socket = createConnection(path, () => socket.write(line))
    const fail = (error: RingholdError) => {
      socket.destroy()
      reject(error)
    }
    socket.setEncoding('utf8')
    socket.setTimeout(timeoutMs, () =>
      fail(
        new RingholdError('RINGHOLD_TIMEOUT', {
          detail: `the local fleet's supervisor did not respond within ${timeoutMs / 1000} s`,
          advice: 'Check that `ringhold up` is not suspended in its terminal.',
        }),
      ),
    )
    socket.on('data', (chunk: string) => {
      text += chunk
      if (text.length > messageBytesMax)
        fail(
          new RingholdError('RINGHOLD_BAD_REPLY', {
            detail: `the supervisor's reply is larger than ${messageBytesMax} bytes`,
          }),
        )
    })
    socket.on('error', (cause) => fail(noLocalFleet(folder, cause)))
    socket.on('end', () => {
      if (text.endsWith('\n')) resolve(text)
      else fail(new RingholdError('RINGHOLD_NO_LOCAL_FLEET', { detail: 'the local fleet stopped before it replied' }))
    })
  })
}

function noLocalFleet({ path }: StateFolder, cause?: Error): RingholdError {
  return new RingholdError('RINGHOLD_NO_LOCAL_FLEET', {
    advice: `Start one with \`${ownCommand()} up\`. If you started it with RINGHOLD_STATE_DIR, set the same value here.`,
    detail: `no local fleet is running (state directory: ${path})`,
    cause,
  })
}
