import type { CacheNode } from '#node/index.js'

/** Keeps a node's requests about channels from its peers, as a slow network does. Returns the function that resumes. */
export function pausePeers({ pubsub: { broker } }: CacheNode): () => void {
  const { takeRequests, tick } = broker
  Object.assign(broker, { takeRequests: () => [], tick: () => {} })
  return () => void Object.assign(broker, { takeRequests, tick })
}
