/** Provides an SDK client for the duration of a command. */
import type { Cache, Ringhold } from '@ringhold/sdk'
import { highestLimits, uncountedOption } from '@ringhold/sdk/internal/protocol'
import { tlsOriginOption } from '@ringhold/sdk/internal/transport'
import type { Context } from '../context.ts'

/** The settings that a client needs to reach a fleet. */
export type FleetAccess = Pick<Context, 'seeds' | 'requestOptions' | 'tls'>

interface ClientOptions {
  readonly hedgeAfterMs?: number
  readonly followsRestarts?: boolean
  /** Whether the client only inspects entries, so that the nodes count its reads as neither hits nor misses. */
  readonly isUncounted?: boolean
}

/** Connects a client, passes the named cache to `use`, and closes the client afterwards. */
export function withCache<T>(context: Context, name: string, use: (cache: Cache) => Promise<T>): Promise<T> {
  return withClient(context, (client) => use(client.cache(name)))
}

/** Works like `withCache`, but the reads leave the fleet's hit ratio as it is. */
export function inspectCache<T>(access: FleetAccess, name: string, use: (cache: Cache) => Promise<T>): Promise<T> {
  return withClient(access, (client) => use(client.cache(name)), undefined, { isUncounted: true })
}

/**
 * Connects a client, passes it to `use`, and closes it afterwards. If `signal` aborts, all of its calls reject. Unless
 * `followsRestarts` is set, the command also fails if the client moves to a fleet with another ID, which lacks the
 * command's earlier writes.
 */
export async function withClient<T>(
  context: FleetAccess,
  use: (client: Ringhold) => Promise<T>,
  signal?: AbortSignal,
  { followsRestarts = false, isUncounted, ...options }: ClientOptions = {},
): Promise<T> {
  // Import the SDK client lazily: loading it takes longer than running the commands that do not need it.
  const { Ringhold } = await import('@ringhold/sdk')
  const { timeoutMs, token, addressMap } = context.requestOptions
  const { tls } = context
  const client = await Ringhold.connect({
    ...options,
    ...(isUncounted && { [uncountedOption]: true }),
    // The context has checked the addresses that the user gave, and those of a local fleet may be http URLs.
    ...{ [tlsOriginOption]: 'optional' },
    nodes: context.seeds,
    timeoutMs,
    connectTimeoutMs: timeoutMs,
    token,
    tls: tls && (() => context.tls ?? tls),
    // Use the highest possible limit in the client, and leave it to the nodes to enforce their own limit on value size.
    valueBytesMax: highestLimits.valueBytesMax,
    addressMap: addressMap && (({ name }) => addressMap(name)),
  })
  const abort = () => void client.destroy()
  signal?.addEventListener('abort', abort)
  let fleetChange: Error | undefined
  client.on('error', (error) => {
    if (followsRestarts || error.code !== 'RINGHOLD_FLEET_CHANGED') return
    fleetChange = error
    abort()
  })
  try {
    signal?.throwIfAborted()
    const result = await use(client).finally(() => {
      if (fleetChange !== undefined) throw fleetChange
    })
    await client.close()
    return result
  } finally {
    signal?.removeEventListener('abort', abort)
    await client.destroy()
  }
}
