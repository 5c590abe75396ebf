// The plugin of docs/adapters.md#nuxt for Nitro 3, whose plugins need imports. Copy this file to
// server/plugins/cache.ts. It needs the settings of nitro-3-config.ts. Start each server with RINGHOLD_NODES and
// RINGHOLD_UNSTORAGE_NAME.
import { ringholdDriver } from '@ringhold/sdk/unstorage'
import { definePlugin } from 'nitro'
import { useRuntimeConfig } from 'nitro/runtime-config'
import { useStorage } from 'nitro/storage'

export default definePlugin(() => {
  if (import.meta.dev || import.meta.prerender) return
  const { buildId } = useRuntimeConfig()
  useStorage().mount('cache', ringholdDriver({ name: 'pages', version: buildId, ttl: 86_400, failOpen: true }))
})
