import { cacheHandler } from '@ringhold/sdk/next'
import { client, site } from './client.js'

export default cacheHandler(client.cache(`${site}-pages`))
