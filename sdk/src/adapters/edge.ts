/**
 * Replaces `@ringhold/sdk` and `@ringhold/sdk/next` under the export condition `edge-light`. Next.js bundles the files
 * of its cache handlers into middleware and edge routes, where the SDK cannot load, because there are no sockets.
 * Some bundlers, such as Nitro 2, set the conditions of many runtimes at once. If one of those runtimes has sockets,
 * package.json selects the real SDK.
 *
 * Those files can still create their client and handlers. The handlers cache nothing, and an invalidation or a call on
 * the client rejects with RINGHOLD_UNSUPPORTED. This file must import no module of Node.js, even indirectly.
 */
import { RingholdError } from '../protocol/errors.ts'

export { errorTable, isErrorCode, RingholdError } from '../protocol/errors.ts'

const handleMethods = new Set([
  'cache',
  'hash',
  'memberSet',
  'sortedSet',
  'limiter',
  'on',
  'once',
  'off',
  'removeListener',
])

/** Stands for a client, and for every handle that a client returns. */
const unusable: object = new Proxy(
  {},
  {
    get(_, name) {
      if (typeof name === 'symbol' || name === 'then' || name === 'toJSON') return undefined
      if (handleMethods.has(name)) return () => unusable
      if (name === 'connect' || name === 'close' || name === 'destroy') return async () => unusable
      const call = () => Promise.reject(unsupported(`\`${name}\``))
      return name === 'wrap' ? () => call : call
    },
  },
)

export function Ringhold(): object {
  return unusable
}
Ringhold.fromEnv = (): object => unusable
Ringhold.connect = async (): Promise<object> => unusable

export class RingholdPartialError extends RingholdError {}

export const json: object = unusable
export const typedJson: object = unusable

export function limitHeaders(): never {
  throw unsupported('`limitHeaders`')
}

export const withRinghold = <Config>(config: Config): Config => config

export function cacheHandler() {
  return class {
    async get(): Promise<null> {
      return null
    }
    async set(): Promise<void> {}
    revalidateTag = refuseInvalidation
    resetRequestCache(): void {}
  }
}

export function cacheComponentsHandler() {
  return {
    async get(): Promise<undefined> {},
    async set(): Promise<void> {},
    async refreshTags(): Promise<void> {},
    getExpiration: async (): Promise<number> => 0,
    updateTags: refuseInvalidation,
  }
}

async function refuseInvalidation(tags: string | string[]): Promise<void> {
  if (tags.length > 0) throw unsupported(`the invalidation of ${JSON.stringify(tags)}`)
}

function unsupported(subject: string): RingholdError {
  return new RingholdError('RINGHOLD_UNSUPPORTED', {
    detail: `${subject} cannot reach the fleet from the edge runtime`,
    advice: "Run this code on Node.js: remove `runtime = 'edge'`, or use proxy.js instead of middleware.js.",
  })
}
