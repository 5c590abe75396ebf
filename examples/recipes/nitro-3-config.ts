// The configuration of a Nitro 3 site whose servers share their pages. Copy this file to nitro.config.ts, and add
// nitro-3-plugin.ts. Without `cache: { driver: 'kv' }`, Nitro 3 keeps its cache in each process.
import { randomUUID } from 'node:crypto'
import { defineConfig } from 'nitro'

export default defineConfig({
  serverDir: './server',
  cache: { driver: 'kv' },
  runtimeConfig: { buildId: randomUUID() },
  routeRules: { '/shop': { swr: 3600 } },
})
