/** Replaces next-from-env.ts where Next.js bundles the handlers into middleware and edge routes. See edge.ts. */
import { cacheComponentsHandler, cacheHandler } from './edge.ts'

export const pages = cacheHandler()
export const components = cacheComponentsHandler()
