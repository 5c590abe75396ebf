import { Ringhold } from '@ringhold/sdk'

// Unlike `Ringhold.connect`, the constructor lets a build or a server start without the fleet.
export const client = new Ringhold({ nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })
