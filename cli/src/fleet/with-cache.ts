/** Connects an SDK client, passes the named cache to `use`, and closes the client afterwards. */
import type { Cache } from '@ringhold/sdk'
import { highestLimits } from '@ringhold/sdk/protocol'
import type { Context } from '../context.ts'

export async function withCache<T>(context: Context, name: string, use: (cache: Cache) => Promise<T>): Promise<T> {
  // Import the SDK client lazily: loading it takes longer than running the commands that do not need it.
  const { Ringhold } = await import('@ringhold/sdk')
  const { timeoutMs, token, addressMap } = context.requestOptions
  const client = await Ringhold.connect({
    nodes: context.seeds,
    timeoutMs,
    connectTimeoutMs: timeoutMs,
    token,
    tls: context.tls,
    // Use the highest possible limit in the client, and leave it to the nodes to enforce their own limit on value size.
    valueBytesMax: highestLimits.valueBytesMax,
    addressMap: addressMap && (({ name }) => addressMap(name)),
  })
  try {
    return await use(client.cache(name))
  } finally {
    await client.close()
  }
}
