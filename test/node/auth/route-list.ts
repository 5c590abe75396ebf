import { pino } from 'pino'
import type { CacheNode } from '#node/index.js'
import { clientListener } from '#node/listeners.js'

export const keyRoute = '/v1/caches/:cache/keys/:key'

/** Returns all routes of a node's client port, including the reads of a key, which bypass the router. */
export async function routesOf(node: CacheNode): Promise<{ method: string; url: string }[]> {
  const { app } = clientListener(node, pino({ level: 'silent' }))
  const routes = [
    { method: 'GET', url: keyRoute },
    { method: 'HEAD', url: keyRoute },
  ]
  app.addHook('onRoute', ({ method, url }) => {
    for (const each of [method].flat()) routes.push({ method: each, url })
  })
  await app.ready()
  await app.close()
  return routes
}
