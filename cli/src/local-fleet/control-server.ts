/** The server side of the control socket, which passes requests from commands to the supervisor. */
import { chmodSync } from 'node:fs'
import { createServer, type Server, type Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { errorCodeOf } from '../exit-code.ts'
import { type ControlReply, type ControlRequest, messageBytesMax } from './control-protocol.ts'
import type { SettingsChange } from './node-process.ts'
import { killSignals } from './supervised-node.ts'
import type { Supervisor } from './supervisor.ts'

const connectionsMax = 16

export class ControlServer {
  readonly #server: Server
  readonly #supervisor: Supervisor
  readonly #sockets = new Set<Socket>()

  constructor(supervisor: Supervisor) {
    this.#supervisor = supervisor
    this.#server = createServer((socket) => this.#serve(socket))
    this.#server.maxConnections = connectionsMax
  }

  listen(path: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen({ path, exclusive: true }, () => {
        if (process.platform !== 'win32') chmodSync(path, 0o600)
        resolve()
      })
    })
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #serve(socket: Socket): void {
    let text = ''
    this.#sockets.add(socket)
    socket.setEncoding('utf8')
    socket.on('error', () => socket.destroy())
    socket.on('close', () => this.#sockets.delete(socket))
    socket.on('data', async (chunk: string) => {
      text += chunk
      if (text.length > messageBytesMax) socket.destroy()
      if (!text.includes('\n')) return
      socket.pause()
      const reply = await this.#replyTo(text)
      socket.end(`${JSON.stringify(reply)}\n`)
    })
  }

  async #replyTo(line: string): Promise<ControlReply> {
    try {
      return { ok: true, result: await this.#perform(parse(line)) }
    } catch (error) {
      const { detail, advice } = error instanceof RingholdError ? error.facts : {}
      return { ok: false, code: errorCodeOf(error) ?? 'RINGHOLD_INTERNAL', detail: detail ?? String(error), advice }
    }
  }

  #perform(request: ControlRequest): unknown {
    const supervisor = this.#supervisor
    switch (request.action) {
      case 'status':
        return supervisor.nodes
      case 'variables':
        return supervisor.variables
      case 'add':
        return supervisor.add(request.name, request.settings)
      case 'start':
        return supervisor.start(request.node, request.settings)
      case 'kill':
        return supervisor.kill(request.node, request.signal)
      case 'remove':
        return supervisor.remove(request.node)
      case 'check':
        return supervisor.check(request.settings)
      case 'configure':
        return supervisor.configure(request.settings)
      case 'revert':
        return supervisor.revert()
    }
  }
}

function parse(line: string): ControlRequest {
  const request = JSON.parse(line) as Partial<Record<string, unknown>>
  const { action, node, signal, name } = request
  const isNode = typeof node === 'string'
  const settings = settingsOf(request.settings)
  if (action === 'status' || action === 'variables' || action === 'revert') return { action }
  if (action === 'add') return typeof name === 'string' ? { action, name, settings } : { action, settings }
  if (action === 'start' && isNode) return { action, node, settings }
  if (action === 'remove' && isNode) return { action, node }
  if ((action === 'check' || action === 'configure') && settings) return { action, settings }
  const known = killSignals.find((candidate) => candidate === signal)
  if (action === 'kill' && isNode && known !== undefined) return { action, node, signal: known }
  throw new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `the supervisor received an invalid request: ${line.trim()}`,
  })
}

function settingsOf(given: unknown): SettingsChange | undefined {
  if (typeof given !== 'object' || given === null) return undefined
  const isSetting = ([name, value]: [string, unknown]) =>
    ['memory', 'caches', 'weight'].includes(name) && typeof value === 'string'
  return Object.fromEntries(Object.entries(given).filter(isSetting))
}
