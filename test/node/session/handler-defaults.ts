/** No-op parts of a session handler, for tests that need neither prefetching nor invalidations. */

import { NodeCommand } from '#node/replication/node-command.js'
import type { SessionHandler } from '#node/session/handler.js'
import { Watches } from '#node/watches/watches.js'
import { KeysAhead } from '#sdk/protocol/index.js'

export const handlerDefaults = {
  ahead: { keysAhead: new KeysAhead(() => new NodeCommand()), prepare: () => {} },
  watches: new Watches(0),
  reportSilent: () => {},
  isServing: () => true,
} satisfies Partial<SessionHandler>
