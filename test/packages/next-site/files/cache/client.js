import { Ringhold } from '@ringhold/sdk'

const { NODES, RINGHOLD_NEXT_NAME } = process.env
if (NODES && !RINGHOLD_NEXT_NAME) throw new Error('Set RINGHOLD_NEXT_NAME to a name for this site and environment.')

// One build runs in several environments, so each needs its own caches.
export const site = RINGHOLD_NEXT_NAME || 'local'

// Unlike `Ringhold.connect`, the constructor lets a build or a server start without the fleet.
export const client = new Ringhold({ nodes: NODES ?? 'http://127.0.0.1:7001' })
