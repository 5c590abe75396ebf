/**
 * Replaces the adapters under the export condition `edge-light`, as edge.ts replaces the client. Next.js loads
 * instrumentation.ts, and all that middleware imports, in its edge runtime, where one import of a module of Node.js fails
 * every request. Those files can still create their adapters, whose calls reject with RINGHOLD_UNSUPPORTED.
 */
import { Ringhold } from './edge.ts'

/** Works as a function and as a constructor. */
function adapter(): object {
  return Ringhold()
}

const adapterClass = (): typeof adapter => adapter

export {
  adapter as default,
  adapter as BentoBus,
  adapter as BentoDriver,
  adapter as KeyvRinghold,
  adapter as expressRateLimitStore,
  adapter as nestThrottlerStorage,
  adapter as ringholdBus,
  adapter as ringholdDriver,
  adapter as ringholdPlugin,
  adapter as sessionStore,
  adapterClass as createAdapter,
  adapterClass as fastifyRateLimitStore,
  adapterClass as flexibleRateLimiter,
}

export const msgpack: object = adapter()

/** No call reaches the fleet, so there is nothing to trace. */
export function startTracing(): void {}
export function stopTracing(): void {}
