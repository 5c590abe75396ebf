import { cacheComponentsHandler } from '@ringhold/sdk/next'
import { client } from './client.js'

export default cacheComponentsHandler(client.cache('components'))
