/**
 * A k6 load test that sends each request directly to the key's coordinator, as the SDK does. Run it in examples/:
 *
 *       k6 run -e NODES=http://127.0.0.1:7001 k6/load.js
 */
import { check } from 'k6'
import http from 'k6/http'
import { Ring, tokenCount, tokenOf } from '../node_modules/@ringhold/sdk/dist/ring/index.js'

const node = __ENV.NODES || 'http://127.0.0.1:7001'

export const options = {
  scenarios: { load: { executor: 'constant-arrival-rate', rate: 200, duration: '10s', preAllocatedVUs: 20 } },
  thresholds: { checks: ['rate==1'], 'http_req_duration{op:read}': ['p(99)<100'] },
}

/** Computes the token-to-node table once for all virtual users, because building the ring takes k6 about 300 ms. */
export function setup() {
  const { members, copies, ringSeed: seed } = JSON.parse(http.get(`${node}/v1/topology`).body)
  const ring = new Ring({ members: members.filter(({ status }) => /alive|suspect/.test(status)), seed, copies })
  const urls = Object.fromEntries(members.map(({ name, url }) => [name, url]))
  return { seed, owners: Array.from({ length: tokenCount }, (_, token) => urls[ring.coordinator(token)]) }
}

export default function load({ seed, owners }) {
  const key = `item-${Math.floor(Math.random() * 1000)}`
  const url = `${owners[tokenOf(key, seed)]}/v1/caches/k6/keys/${key}`
  const headers = { 'ringhold-route': 'direct', 'ttl-ms': '60000' }
  // Set the `name` tag, or k6 would create a separate time series for every key's URL.
  http.put(url, 'a value', { headers, tags: { name: 'write', op: 'write' } })
  const { status, body } = http.get(url, { headers, tags: { name: 'read', op: 'read' } })
  check(status, { 'the value is there': () => status === 200 && body === 'a value' })
}
