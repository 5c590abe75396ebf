import { cacheHandler } from '@ringhold/sdk/next'
import { client } from './client.js'

export default cacheHandler(client.cache('pages'))
