/** No-op parts of a session handler, for tests that need neither prefetching nor invalidations. */

import { Watches } from '#node/replication/commands/watches.js'
import type { SessionHandler } from '#node/session/handler.js'
import { KeysAhead } from '#sdk/protocol/index.js'

export const handlerDefaults = {
  ahead: { keysAhead: new KeysAhead(), prepare: () => {} },
  watches: new Watches(0),
  reportSilent: () => {},
  isServing: () => true,
} satisfies Partial<SessionHandler>
