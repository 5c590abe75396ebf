/**
 * Works around a V8 deoptimization that slows down `process.nextTick`, which Node.js calls several times per request
 * and per write.
 *
 * Each tick creates an object from a literal with computed keys. V8 caches the object's hidden class for that literal,
 * but holds it weakly. If a full garbage collection runs while no tick is pending, the hidden class is collected, and
 * the next tick looks like a second shape. From then on, V8 creates these objects on its slow path: a tick costs about
 * seven times as much for the life of the process, and a plain GET one sixth more. Retaining one tick object keeps the
 * hidden class alive (Node.js 20 and 24). Only nodes use this, because a client gains nothing from it.
 */
import { AsyncResource, executionAsyncResource } from 'node:async_hooks'

/**
 * An empty async context for the `process.nextTick` object that this module keeps forever. In the caller's context,
 * that object would keep the caller's request in memory too.
 */
const emptyScope = new AsyncResource('RINGHOLD')
let kept: object | undefined

/**
 * Retains one tick object for the life of the process, so that V8 keeps `process.nextTick` fast. One call per process
 * is enough.
 */
export function keepTicksFast(): void {
  if (kept !== undefined) return
  emptyScope.runInAsyncScope(() => {
    process.nextTick(() => {
      kept = executionAsyncResource()
    })
  })
}
