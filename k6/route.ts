/**
 * Chooses the node for each k6 request. There are two modes:
 *
 *       owner   Sends to the coordinator of the key's token with `ringhold-route: direct`. After a 421 (wrong node),
 *               it refreshes the topology and retries once.
 *       any     Sends round-robin to all nodes, which forward the request if necessary.
 *
 * Building a ring takes k6's interpreter about 300 ms. `setup` therefore builds it once and passes each virtual user a
 * JSON routing table with the node URLs and each token's coordinator.
 */
import http, { type RefinedResponse, type ResponseType } from 'k6/http'
import { Counter } from 'k6/metrics'
import { tokenCount, tokenOf } from '../sdk/src/ring/index.ts'
import { fetchTopology, onRing, ringOf, type Topology } from './topology.ts'

/** Counts 421 (wrong node) responses. It stays at zero while the ring does not change. */
export const wrongOwner = new Counter('ringhold_wrong_owner')

export type Mode = 'owner' | 'any'
export type Reply = RefinedResponse<ResponseType>

/** A request for one key. */
export interface Call {
  readonly method: 'GET' | 'PUT' | 'DELETE' | 'POST'
  readonly key: string
  /** The path segment after the key, such as `limit`. */
  readonly action?: string
  /** Cache name. Default: `default`. */
  readonly cache?: string
  readonly body?: string | ArrayBuffer
  readonly headers?: Record<string, string>
  /** The `op` tag that groups requests in k6's metrics. Default: the action, or `get`, `set` or `delete`. */
  readonly op?: string
  /** `none` makes k6 discard the response body. Default: `text`. */
  readonly responseType?: ResponseType
}

/** A JSON-serializable routing table that maps tokens to node URLs. */
export interface Plan {
  readonly seed: number
  readonly urls: readonly string[]
  /** For each token, the index of its coordinator in `urls`. */
  readonly coordinators: readonly number[]
}

/** Builds the routing table for a topology. */
export function planOf(topology: Topology): Plan {
  const members = onRing(topology)
  const ring = ringOf(topology)
  const indexOf = new Map(members.map(({ name }, index) => [name, index]))
  const coordinators = Array.from({ length: tokenCount }, (_, token) => indexOf.get(ring.coordinator(token) ?? '') ?? 0)
  return { seed: topology.ringSeed, urls: members.map(({ url }) => url), coordinators }
}

const opOf = { GET: 'get', PUT: 'set', DELETE: 'delete', POST: 'post' } as const

/** Routes and sends the requests of one virtual user. */
export class Route {
  #plan: Plan
  #nextNode = 0

  constructor(plan: Plan) {
    this.#plan = plan
  }

  /** Sends a request. In `owner` mode, it retries once after a 421 response. */
  send(call: Call, mode: Mode): Reply {
    const { urls } = this.#plan
    if (mode === 'any') return request(urls[this.#nextNode++ % urls.length] as string, call)
    const reply = this.#sendToOwner(call)
    if (reply.status !== 421) return reply
    wrongOwner.add(1)
    this.#plan = planOf(fetchTopology())
    return this.#sendToOwner(call)
  }

  #sendToOwner(call: Call): Reply {
    const { seed, urls, coordinators } = this.#plan
    const owner = coordinators[tokenOf(call.key, seed)] as number
    return request(urls[owner] as string, call, { 'ringhold-route': 'direct' })
  }
}

function request(url: string, call: Call, headers?: Record<string, string>): Reply {
  const { method, key, action, cache = 'default', body = null, op = action ?? opOf[method] } = call
  const suffix = action === undefined ? '' : `/${action}`
  return http.request(method, `${url}/v1/caches/${cache}/keys/${encodeURIComponent(key)}${suffix}`, body, {
    headers: { ...call.headers, ...headers },
    // Set the `name` tag, or k6 would create a separate time series for every key's URL.
    tags: { name: `${method} key${suffix}`, op },
    responseType: call.responseType ?? 'text',
  })
}
