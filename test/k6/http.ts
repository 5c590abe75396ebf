/** Replaces `k6/http`. Requests are synchronous, as in k6: a worker thread sends them while the main thread blocks. */
import { once } from 'node:events'
import { MessageChannel, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { Rate, Trend } from './metrics.ts'

export interface WorkerRequest {
  readonly method: string
  readonly url: string
  readonly body: string | null
  readonly headers: Readonly<Record<string, string>>
}

export interface WorkerResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

interface Params {
  readonly headers?: Readonly<Record<string, string>>
  readonly tags?: Readonly<Record<string, string>>
  readonly responseType?: string
}

const failed = new Rate('http_req_failed')
const duration = new Trend('http_req_duration')
const isAnswered = new Int32Array(new SharedArrayBuffer(4))
const { port1: port, port2: sender } = new MessageChannel()
const thread = new Worker(new URL('http-sender.ts', import.meta.url), {
  workerData: { port: sender, isAnswered },
  transferList: [sender],
})
// Wait until the worker has loaded. After that it keeps running even while the main thread is blocked.
await once(thread, 'message')
thread.unref()

let expected = (status: number): boolean => status >= 200 && status < 400

function request(method: string, url: string, body: string | null = null, params: Params = {}) {
  const { headers = {}, tags = {}, responseType } = params
  const begun = performance.now()
  Atomics.store(isAnswered, 0, 0)
  port.postMessage({ method, url, body, headers } satisfies WorkerRequest)
  // The notification of the previous reply may arrive only now.
  while (Atomics.load(isAnswered, 0) === 0) Atomics.wait(isAnswered, 0, 0)
  const answered = receiveMessageOnPort(port)?.message as WorkerResponse
  const timings = { duration: performance.now() - begun }
  failed.add(!expected(answered.status), tags)
  duration.add(timings.duration, tags)
  return { ...answered, body: responseType === 'none' ? null : answered.body, timings }
}

export default {
  request,
  get: (url: string, params?: Params) => request('GET', url, null, params),
  put: (url: string, body: string, params?: Params) => request('PUT', url, body, params),
  expectedStatuses:
    (...statuses: readonly number[]) =>
    (status: number) =>
      statuses.includes(status),
  setResponseCallback(isExpected: (status: number) => boolean): void {
    expected = isExpected
  },
}
