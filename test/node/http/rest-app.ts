import { defaultLimits } from '@ringhold/sdk/internal/protocol'
import { Ring } from '@ringhold/sdk/ring'
import inject, { type InjectOptions, type Response } from 'light-my-request'
import { pino } from 'pino'
import { checkRouteInputs } from '#node/http/inputs/route-inputs.js'
import { batchRoute } from '#node/http/keys/batch.js'
import { keyChanges } from '#node/http/keys/changes.js'
import { KeyOrder, type RestExecute } from '#node/http/keys/exchange.js'
import { KeyReads } from '#node/http/keys/read.js'
import { keyRoutes } from '#node/http/keys/routes.js'
import { KeyWrites } from '#node/http/keys/write.js'
import type { Accounts } from '#node/memory/accounts.js'
import { newListener } from '#node/net/listener.js'
import { operate } from '#node/operations/operate.js'
import { newCounters } from '#node/replication/commands/local-execution.js'
import { ReplicationEngine } from '#node/replication/engine.js'
import { Executor } from '#node/replication/executor.js'
import type { Readiness } from '#node/replication/ownership/decide.js'
import type { ByteStore } from '#node/store/byte-store.js'
import { HybridClock } from '#node/store/hybrid-clock.js'
import type { Test } from '#tap'
import { expectReturned, loansIn } from '../end-node.ts'
import { smallAccounts } from '../memory/small-accounts.ts'
import { smallStore } from '../store/small-store.ts'

export interface RestApp {
  readonly execute: Executor['begin']
  /** Injects requests into the listener's HTTP server without a network connection. */
  readonly app: { inject(request: InjectOptions): Promise<Response> }
  readonly store: ByteStore
  readonly ring: Ring
  /** The monotonic clock in milliseconds. Tests set it to advance time. */
  now: number
  answers: Readiness
  readonly accounts: Accounts
}

/**
 * Builds the key routes of a node `n1` on a virtual clock. With more `members`, the node owns only some of the keys.
 */
export function restApp(t: Test, members: readonly string[] = ['n1']): RestApp {
  const store = smallStore()
  const ring = new Ring({ members: members.map((name) => ({ name })), seed: 1, copies: 1 })
  const accounts = smallAccounts()
  const rest: RestApp = {
    app: {
      inject: async (request) => {
        await app.ready()
        return inject((raw, response) => app.server.emit('request', raw, response), request)
      },
    },
    store,
    ring,
    now: 0,
    answers: 'yes',
    accounts,
    execute: (...command) => executor.begin(...command),
  }
  const moment = () => ({ now: rest.now, wallMs: 1_700_000_000_000 + rest.now })
  const copies = new ReplicationEngine({
    operate,
    self: 'n1',
    fleet: { seed: 1, copies: 1 },
    store,
    clock: new HybridClock(),
    limits: defaultLimits,
    counters: newCounters(),
    random: () => 0.5,
    readiness: () => rest.answers,
  })
  copies.viewChanged({ view: new Map(), ring, incarnation: 1 }, moment())
  const executor = new Executor({
    engine: copies,
    store,
    now: () => moment().now,
    wallMs: () => moment().wallMs,
    onEffects: () => {},
  })
  const keys = {
    self: 'n1',
    execute: ((_request, command, origin, sink) => executor.execute(command, origin, sink)) as RestExecute,
    rings: { ring },
    order: new KeyOrder(),
  }
  const fastPath = new KeyReads({
    ...keys,
    accounts,
    ownCopy: () => ({ role: 'coordinator', hit: undefined }),
    onFault: (error) => t.fail(String(error)),
  })
  const logger = pino({ level: 'silent' })
  const app = newListener({ self: 'n1', logger, fastPath })
  checkRouteInputs(app)
  const writes = new KeyWrites(keys)
  app.register(keyRoutes, { writes, accounts, valueBytesMaxOf: () => defaultLimits.valueBytesMax })
  app.register(keyChanges, { writes, accounts })
  app.register(batchRoute, {
    self: 'n1',
    execute: (_request, command, origin) => executor.execute(command, origin),
    accounts,
    caches: new Map(),
  })
  t.teardown(async () => {
    await app.close()
    await expectReturned(() => loansIn(accounts))
  })
  return rest
}
