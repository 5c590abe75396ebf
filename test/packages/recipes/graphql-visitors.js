/** Lets visitors subscribe through graphql-ws and leave while their channels are quiet. Prints what remains as JSON. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeExecutableSchema } from '@graphql-tools/schema'
import { Ringhold } from '@ringhold/sdk'
import { createClient } from 'graphql-ws'
import { useServer } from 'graphql-ws/use/ws'
import { WebSocket, WebSocketServer } from 'ws'

const visitorsAtOnce = 100
const cache = await Ringhold.connect({ nodes: process.env.NODES, timeoutMs: 60_000 })
globalThis.client = cache
const { typeDefs, resolvers, announce } = await import('./graphql-recipe.js')
const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
await once(server, 'listening')
let [visitors, left] = [0, 0]
useServer({ schema: makeExecutableSchema({ typeDefs, resolvers }), onDisconnect: () => void left++ }, server)
const open = () => cache.stats().pubsub.subscriptions

async function until(isMet) {
  for (const endMs = Date.now() + 60_000; !isMet(); await sleep(2))
    if (Date.now() > endMs) throw new Error(`${open()} subscriptions are open, and still not ${isMet}`)
}

function visit(id, next = () => {}) {
  const url = `ws://127.0.0.1:${server.address().port}`
  const visitor = createClient({ url, webSocketImpl: WebSocket, retryAttempts: 0 })
  const query = 'subscription ($id: ID!) { orderChanged(id: $id) { id state } }'
  visitor.subscribe({ query, variables: { id } }, { next, error() {}, complete() {} })
  visitors++
  return visitor
}

async function comeAndGo(count) {
  for (let done = 0; done < count; done += visitorsAtOnce) {
    const group = Array.from({ length: visitorsAtOnce }, () => visit(`quiet-${visitors}`))
    await until(() => open() === visitorsAtOnce)
    await Promise.all(group.map((visitor) => visitor.dispose()))
    await until(() => left === visitors)
  }
}

async function heapBytes() {
  await cache.publish('after the last unsubscribe', 1)
  globalThis.gc()
  return process.memoryUsage().heapUsed
}

let received
const first = visit('7', (result) => {
  received = result
})
await until(() => open() === 1)
await until(() => {
  if (received === undefined) void announce({ id: '7', state: 'sent' })
  return received
})
await first.dispose()
await until(() => left === visitors)

// This visitor has left before the resolver returns, so nothing cancels its iterator.
await resolvers.Subscription.orderChanged.subscribe(
  undefined,
  { id: '8' },
  { request: { signal: AbortSignal.abort() } },
)
await until(() => open() === 0)

// The first visitors make V8 compile the code, which also takes heap.
await comeAndGo(2_000)
const [bytesBefore, leftBefore] = [await heapBytes(), left]
await comeAndGo(20_000)
const grownBytes = (await heapBytes()) - bytesBefore
console.log(JSON.stringify({ received, left: left - leftBefore, open: open(), grownBytes }))
server.close()
await cache.close()
