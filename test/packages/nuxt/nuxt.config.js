export default defineNuxtConfig({
  compatibilityDate: '2026-01-01',
  devtools: { enabled: false },
  sourcemap: false,
  routeRules: {
    '/shop': { swr: 3600 },
    '/products/**': { swr: 3600 },
    '/about': { prerender: true },
    '/api/sessions/guest': { prerender: true },
  },
  // The build creates the driver of a mount that is named here.
  nitro: { storage: { carts: { driver: '@ringhold/sdk/unstorage', name: 'carts' } } },
})
