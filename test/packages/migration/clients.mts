/** The two clients that the migration guide's code assumes. */
import { Ringhold } from '@ringhold/sdk'
import { createClient } from 'redis'

const { NODES = '', REDIS_URL } = process.env

export const client = await Ringhold.connect({ nodes: NODES, timeoutMs: 60_000, connectTimeoutMs: 60_000 })
export const redis = await createClient({ url: REDIS_URL }).connect()
