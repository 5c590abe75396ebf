/**
 * The console's routes, and the access that each one needs. A request's URL is parsed once. The route is chosen from
 * the parsed path, and that same path is sent to a node, so the console and the node cannot read a request differently.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'

/**
 * - `public` needs no console key.
 * - `read` shows the contents of caches. It needs the console key if the console holds an access token or a client
 *   certificate.
 * - `change` always needs the console key.
 */
export type Access = 'public' | 'read' | 'change'

export type Handler =
  | 'feed'
  | 'events'
  | 'proxy'
  | 'batch'
  | 'locate'
  | 'list'
  | 'delete'
  | 'clear'
  | 'invalidate'
  | 'read'
  | 'save'
  | 'page'
  | 'element'
  | 'settings'
  | 'answer'
  | 'token'
  | 'supervisor'
  | 'file'

/** The proxied routes all return JSON and never a raw stored value, which a browser might render as HTML. */
const routes: readonly (readonly [method: string, path: RegExp, Handler, Access])[] = [
  ['GET', /^\/feed$/, 'feed', 'public'],
  ['GET', /^\/events$/, 'events', 'read'],
  ['GET', /^\/v1\/caches(\/[^/]+\/(keys|count))?$/, 'proxy', 'read'],
  ['DELETE', /^\/v1\/caches\/[^/]+\/keys$/, 'proxy', 'change'],
  // A batch that contains a write needs `change` access too, which the batch handler checks.
  ['POST', /^\/v1\/caches\/[^/]+\/batch$/, 'batch', 'read'],
  ['POST', /^\/entries\/locate$/, 'locate', 'public'],
  ['POST', /^\/entries\/list$/, 'list', 'read'],
  ['POST', /^\/entries\/read$/, 'read', 'read'],
  ['POST', /^\/entries\/save$/, 'save', 'change'],
  ['POST', /^\/entries\/delete$/, 'delete', 'change'],
  ['POST', /^\/entries\/clear$/, 'clear', 'change'],
  ['POST', /^\/entries\/invalidate$/, 'invalidate', 'change'],
  ['POST', /^\/collections\/page$/, 'page', 'read'],
  ['POST', /^\/collections\/element$/, 'element', 'change'],
  ['POST', /^\/collections\/settings$/, 'settings', 'change'],
  // With POST, browsers always send the Origin header, so that another site cannot start a scan.
  ['POST', /^\/answers\/(misses|memory|slowlog|clients)$/, 'answer', 'read'],
  ['POST', /^\/token$/, 'token', 'change'],
  ['POST', /^\/supervisor$/, 'supervisor', 'change'],
  ['GET', /^\/(?!v1\/)/, 'file', 'public'],
]

export interface Route {
  readonly url: URL
  readonly handler: Handler
  readonly access: Access
}

/** Returns the route of a request. Throws RINGHOLD_ROUTE_NOT_FOUND for every request that is not listed above. */
export function routeOf(method: string, target: string): Route {
  const url = target.startsWith('/') ? new URL(`http://console${target}`) : undefined
  const route = url && routes.find(([routeMethod, path]) => routeMethod === method && path.test(url.pathname))
  if (!url || !route) throw noRoute(method, url?.pathname ?? target)
  return { url, handler: route[2], access: route[3] }
}

export function noRoute(method: string, path: string): RingholdError {
  return new RingholdError('RINGHOLD_ROUTE_NOT_FOUND', { detail: `the console has no route for ${method} ${path}` })
}

/**
 * Returns the body to send to a node if a batch contains only `get` commands, and undefined otherwise. The body is
 * serialized again, so that the node receives exactly the commands that were checked, even if fields were duplicated.
 */
export function readOnlyBatchOf(body: Buffer): Buffer | undefined {
  try {
    const batch = JSON.parse(body.toString()) as { commands: { type: string }[] }
    return batch.commands.every(({ type }) => type === 'get') ? Buffer.from(JSON.stringify(batch)) : undefined
  } catch {
    return undefined
  }
}

const supervisorActions: readonly unknown[] = ['status', 'add', 'start', 'kill']

/**
 * Returns the part of a page's request that the supervisor may receive. A page must not read or change the nodes'
 * variables, which include secrets and file paths.
 */
export function supervisorRequestOf(request: object): object {
  const { action, name, node, signal } = request as Record<string, unknown>
  if (supervisorActions.includes(action)) return { action, name, node, signal }
  throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail: `"action" must be one of ${supervisorActions.join(', ')}` })
}
