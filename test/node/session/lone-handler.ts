/** What faces need besides their commands, where these go to no store: it prepares for none, and nobody watches it. */

import { Watches } from '#node/replication/commands/watches.js'
import type { SessionHandler } from '#node/session/handler.js'
import { KeysAhead } from '#sdk/protocol/index.js'

export const loneHandler = {
  ahead: { keysAhead: new KeysAhead(), prepare: () => {} },
  watches: new Watches(0),
  isServing: () => true,
} satisfies Partial<SessionHandler>
