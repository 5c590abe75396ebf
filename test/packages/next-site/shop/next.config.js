import { join } from 'node:path'
import { withRinghold } from '@ringhold/sdk/next'

const { CACHE, MODEL, STANDALONE } = process.env
const components = join(import.meta.dirname, 'cache/components.js')

const config = {
  ...(CACHE !== 'own' && { images: { customCacheHandler: true } }),
  ...(CACHE === 'files' && {
    cacheHandler: join(import.meta.dirname, 'cache/pages.js'),
    cacheHandlers: { default: components, remote: components },
    cacheMaxMemorySize: 0,
  }),
  ...(MODEL === 'components' && { cacheComponents: true, partialPrefetching: true }),
  ...(STANDALONE && { output: 'standalone' }),
  outputFileTracingRoot: join(import.meta.dirname, '..'),
  experimental: { cpus: 2, turbopackMinify: false, turbopackSourceMaps: false, serverMinification: false },
}

export default CACHE === 'withRinghold' ? withRinghold(config) : config
