/**
 * The parts of the Redis client that `import` and `export` use. Import this file only lazily. It is a bundle of its own
 * (see scripts/bundle.js), so that other commands do not even parse it.
 */
import slots from '@redis/client/dist/lib/utils/calculate-slot.js'

export { createClient, ErrorReply, RESP_TYPES } from '@redis/client'

export const calculateSlot: (key: Buffer) => number = slots.default
