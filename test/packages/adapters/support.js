import { once } from 'node:events'
import { Ringhold } from '@ringhold/sdk'
import { afterAll } from 'vitest'

export const nodes = process.env.NODES
export const client = new Ringhold({ nodes, timeoutMs: 30_000 })
const servers = []
let caches = 0

afterAll(async () => {
  for (const server of servers) server.close()
  await client.close()
})

/** Returns a new, unused cache. */
export function emptyCache(options) {
  caches += 1
  return client.cache(`${process.pid}-${caches}`, options)
}

/** Starts an Express application or an HTTP server, and returns its URL. */
export async function serve(app) {
  const server = app.listen(0, '127.0.0.1')
  servers.push(server)
  await once(server, 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

/** A minimal HTTP client that remembers the session cookie. */
export class Browser {
  #url
  #cookie = ''

  constructor(url) {
    this.#url = url
  }

  /** Returns another browser with the current cookie. */
  copy() {
    const copy = new Browser(this.#url)
    copy.#cookie = this.#cookie
    return copy
  }

  async ask(path) {
    const response = await fetch(this.#url + path, { headers: { cookie: this.#cookie } })
    this.#cookie = response.headers.get('set-cookie')?.split(';')[0] ?? this.#cookie
    return response.json()
  }
}
