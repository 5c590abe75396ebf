/** Copies a Redis database into a cache. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { Pipeline } from '../backup/pipeline.ts'
import { evictedBetween, statsOfRing } from '../fleet/ring-stats.ts'
import { unmatchedPrefixWarning } from '../key-pattern.ts'
import { printable } from '../output/terminal.ts'
import { CacheTarget } from './cache-target.ts'
import { type Copier, isKeyError, type Reading } from './copier.ts'
import { type CopyFindings, type CopyRun, copyKeys, hasPrefix } from './copy-run.ts'
import { isContent, parsedJsonOf } from './key-content.ts'
import { RedisSource } from './redis-source.ts'
import { shownNameOf } from './tally.ts'

/** The number of keys in which the command looks for JSON, and how many of them it reads although they are large. */
const sampledKeysMax = 1_000
const largeSamplesMax = 20
/** The figures of the sizing formula in docs/production.md. */
const entryOverheadBytes = 50
const imbalance = 1.05

export async function importKeys(run: CopyRun): Promise<CopyFindings> {
  const { context, options, redis, client, cache, layout, nodes, retries, prefix, tally } = run
  const source = new RedisSource(redis, (bytes) => layout.checkSize(bytes))
  const warnings: string[] = []
  const json = options.values === undefined ? await findJson(run, source) : undefined
  if (json !== undefined) {
    const detail = `the key ${printable(shownNameOf(json))} holds JSON, so the import needs --values`
    if (!options.dryRun) throw new RingholdError('RINGHOLD_BAD_OPTION', { detail, advice: valuesAdvice })
    warnings.push(`${detail}. ${valuesAdvice}`)
  }
  if (redis.isReplica)
    warnings.push('the server is a replica, so a key that the application deleted meanwhile may have been copied')

  const total = await redis.size()
  let scanned = 0
  const feed = async (copier: Copier, signal: AbortSignal) => {
    const pipeline = new Pipeline(0)
    for await (const names of redis.scan()) {
      if (signal.aborted) break
      for (const name of names) {
        scanned++
        if (!hasPrefix(name, prefix)) continue
        if (pipeline.isBlocked) await pipeline.ready()
        pipeline.add(copier.copy(name), name.length)
      }
    }
    await pipeline.finish()
  }
  const target = new CacheTarget({ cache, layout, retries, marksJson: options.values === 'json' })
  await copyKeys(run, { direction: 'import', source, target, progress: () => [scanned, total], feed })
  if (tally.keys === 0) context.warn(unmatchedPrefixWarning(options.prefix))
  if (!options.dryRun)
    return { evicted: evictedBetween(nodes, (await statsOfRing(client, context)).nodes) ?? null, warnings }
  const memory = memoryOf(run)
  if (memory.neededBytes > memory.freeBytes)
    warnings.push('the fleet has too little free memory, and would evict entries')
  return { evicted: 0, memory, warnings }
}

const valuesAdvice =
  'Pass --values json if the SDK or sessionStore will read the keys, so that they get objects. Pass --values text if your code will still call JSON.parse. Redis clients read the same bytes either way.'

/** Returns the name of a string that holds a JSON object or array, if the first selected keys have one. */
async function findJson({ redis, prefix }: CopyRun, source: RedisSource): Promise<Buffer | undefined> {
  const read = (name: Buffer, allowsLarge: boolean) =>
    source.read(name, allowsLarge).catch((error): undefined => {
      if (!isKeyError(error)) throw error
    })
  let [sampled, large] = [0, 0]
  for await (const page of redis.scan()) {
    const names = page.filter((name) => hasPrefix(name, prefix)).slice(0, sampledKeysMax - sampled)
    const readings = await Promise.all(names.map((name) => read(name, false)))
    for (const [at, name] of names.entries()) {
      const isReadAgain = readings[at] === 'large' && large++ < largeSamplesMax
      if (holdsJson(isReadAgain ? await read(name, true) : readings[at])) return name
    }
    sampled += names.length
    if (sampled === sampledKeysMax) break
  }
  return undefined
}

function holdsJson(reading: Reading): boolean {
  return isContent(reading) && reading.type === 'string' && parsedJsonOf(reading.value) instanceof Object
}

function memoryOf({ client, nodes, tally }: CopyRun): NonNullable<CopyFindings['memory']> {
  const { bytes, copied } = tally.counts
  const copies = Math.min(client.topology?.copies ?? 1, nodes.size)
  return {
    neededBytes: Math.ceil((bytes + entryOverheadBytes * copied) * copies * imbalance),
    freeBytes: nodes.values().reduce((sum, node) => sum + (node ? node.memoryBytesMax - node.bytes : 0), 0),
  }
}
