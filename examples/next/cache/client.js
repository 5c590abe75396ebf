import { Ringhold } from '@ringhold/sdk'

/** Both cache handlers share this client, which connects on its first call. */
export const client = new Ringhold({ nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })
