import { cacheComponentsHandler } from '@ringhold/sdk/next'
import { client, site } from './client.js'

export default cacheComponentsHandler(client.cache(`${site}-components`))
