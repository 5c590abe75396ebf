/**
 * The worker thread that sends HTTP requests one at a time and wakes the blocked main thread. Status 0 means that there
 * was no response.
 */
import { Agent, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import type { WorkerRequest, WorkerResponse } from './http.ts'

const { port, isAnswered } = workerData as { readonly port: MessagePort; readonly isAnswered: Int32Array }
const agent = new Agent({ keepAlive: true })

port.on('message', async (asked: WorkerRequest) => {
  port.postMessage(await answerTo(asked).catch((error) => ({ status: 0, headers: {}, body: String(error) })))
  Atomics.store(isAnswered, 0, 1)
  Atomics.notify(isAnswered, 0)
})

parentPort?.postMessage('ready')

/** Sends a request with its path unchanged. `fetch` would normalize a path such as `/keys/..`. */
async function answerTo({ method, url, body, headers }: WorkerRequest): Promise<WorkerResponse> {
  const [, host, port, path] = /^http:\/\/([^:/]+):(\d+)(.*)$/.exec(url) ?? []
  return new Promise((resolve, reject) => {
    const sent = request({ agent, host, port, path, method, headers }, async (reply) => {
      const named = Object.entries(reply.headers).map(([name, value]) => [canonical(name), String(value)])
      resolve({ status: reply.statusCode ?? 0, headers: Object.fromEntries(named), body: await text(reply) })
    })
    sent.once('error', reject)
    sent.end(body ?? undefined)
  })
}

/** Capitalizes a header name as k6 and Go do, for example `Content-Type`. */
function canonical(name: string): string {
  return name.replace(/(^|-)[a-z]/g, (letters) => letters.toUpperCase())
}
