/** HTTP test clients that send requests exactly as given, without normalizing, encoding or validating them. */

import { request as httpRequest, type IncomingHttpHeaders } from 'node:http'
import { connect, type Socket } from 'node:net'
import { patienceMs } from '#support/until.ts'

export interface WireReply {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export interface WireRequest {
  readonly method?: string
  /** The request target, which is sent unchanged. */
  readonly path: string
  readonly headers?: Record<string, string>
  readonly body?: string | Uint8Array
}

/** Sends one request to a node and reads the whole reply. */
export function send(baseUrl: string, { method = 'GET', path, headers = {}, body }: WireRequest): Promise<WireReply> {
  const { hostname, port } = new URL(baseUrl)
  return new Promise((resolve, reject) => {
    const request = httpRequest({ host: hostname, port, method, path, headers, timeout: patienceMs }, (reply) => {
      const chunks: Buffer[] = []
      reply.on('data', (chunk) => chunks.push(chunk))
      reply.on('error', reject)
      reply.on('end', () => {
        resolve({ status: reply.statusCode as number, headers: reply.headers, body: Buffer.concat(chunks) })
      })
    })
    request.on('timeout', () => request.destroy(new Error(`no reply to ${method} ${path} in ${patienceMs} ms`)))
    request.on('error', reject)
    request.end(body)
  })
}

/** Writes bytes to a new connection, and returns everything received until the node closes it. */
export function sendBytes(baseUrl: string, bytes: string | Uint8Array): Promise<string> {
  return exchange(baseUrl, bytes, () => false)
}

/** Writes bytes to a new connection, and returns what is received up to the end of the first problem details body. */
export function firstReply(baseUrl: string, bytes: string | Uint8Array): Promise<string> {
  return exchange(baseUrl, bytes, (text) => text.endsWith('}'))
}

/** Sends requests on one connection, each after the previous reply, and returns everything received. */
export function converse(baseUrl: string, requests: readonly string[]): Promise<string> {
  let sent = 1
  return exchange(baseUrl, requests[0] as string, (text, socket) => {
    const isAnswered = text.split('HTTP/1.1 ').length > sent
    if (isAnswered && sent < requests.length) socket.write(requests[sent++] as string)
    return false
  })
}

function exchange(
  baseUrl: string,
  bytes: string | Uint8Array,
  isDone: (text: string, socket: Socket) => boolean,
): Promise<string> {
  const { hostname, port } = new URL(baseUrl)
  return new Promise((resolve, reject) => {
    let text = ''
    const socket = connect({ host: hostname, port: Number(port) }, () => socket.write(bytes))
    socket.setTimeout(patienceMs, () =>
      socket.destroy(new Error(`the node did not close the connection in ${patienceMs} ms`)),
    )
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1')
      if (isDone(text, socket)) socket.destroy()
    })
    socket.on('error', reject)
    socket.on('close', () => resolve(text))
  })
}
