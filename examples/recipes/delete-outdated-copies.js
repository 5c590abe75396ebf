// Step 3 of move-to-another-fleet.md. Deletes every entry of one cache in the new fleet that
// differs from the old fleet's.
import { isDeepStrictEqual } from 'node:util'
import { Ringhold } from '@ringhold/sdk'

const options = { cache: 'default', valueBytesMax: 8 * 2 ** 20, hedgeAfterMs: 0 } // add your token and tls
const source = await Ringhold.connect({ ...options, nodes: 'http://old:7001' })
const target = await Ringhold.connect({ ...options, nodes: 'http://new:7001' })

for await (const key of target.keys({ includeStale: true })) {
  const copy = await target.getBytes(key)
  const original = await source.getBytes(key)
  const isCurrent = copy && isDeepStrictEqual([copy.value, copy.tags], [original?.value, original?.tags])
  if (!isCurrent) await target.delete(key) // without ifVersion, because a touch would save an outdated copy
}
