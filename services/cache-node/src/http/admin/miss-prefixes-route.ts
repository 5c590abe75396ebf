/**
 * GET /v1/misses/:cache/prefixes estimates this node's recent misses by key prefix. It lists more prefixes than
 * `ringhold misses` shows, because only the sums over all nodes decide which of them miss often enough.
 */
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { checkCacheName } from '@ringhold/sdk/internal/protocol'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import { levelEndOf } from '../../key-sizes/levels.ts'
import { missesOf, noReads } from '../../observability/cache-reads.ts'
import { keyTextOf } from '../../observability/command-timer.ts'
import type { SampledMiss } from '../../observability/miss-sample.ts'
import type { AbsenceReason } from '../../store/store.ts'
import { NoQuery } from '../schema.ts'
import { MissesByReason, type MissesRouteOptions } from './misses-route.ts'

/** The most levels of a listed prefix. */
export const missLevelsMax = 8
/** A prefix is listed if it has this share of the cache's misses, and this many sampled ones. */
const shareMin = 0.01
const samplesMin = 10

type Misses = Record<AbsenceReason, number>

const MissPrefix = Type.Object({
  prefix: Type.String(),
  parent: Type.String({ description: 'The prefix without its last level. Its misses include those of this one.' }),
  misses: MissesByReason,
})

const schema = {
  operationId: 'getMissPrefixes',
  summary: "Estimate a cache's recent misses on this node by key prefix",
  description: 'Requires the read permission for the cache, like a listing of its keys.',
  params: Type.Object({ cache: Type.String({ description: 'The name of the cache.' }) }),
  querystring: NoQuery,
  response: {
    200: Type.Object({
      misses: MissesByReason,
      sampled: Type.Integer({ minimum: 0, description: 'The number of misses on which the estimates rest.' }),
      prefixes: Type.Array(MissPrefix, {
        description: `The prefixes of up to ${missLevelsMax} levels that have at least ${100 * shareMin} % of the misses, and ${samplesMin} sampled ones.`,
      }),
    }),
  },
}

type Options = Pick<MissesRouteOptions, 'authorizer' | 'cacheReads'>

export const missPrefixesRoute: FastifyPluginCallbackTypebox<Options> = (app, { authorizer, cacheReads }, done) => {
  app.get('/v1/misses/:cache/prefixes', { schema }, async ({ params: { cache }, raw }, reply) => {
    checkCacheName(cache)
    authorizer.checkPermission(authorizer.principalOf(raw), { type: 'keys', cache })
    reply.header('cache-control', 'no-store')
    const misses = cacheReads.counts.get(cache)?.recent ?? noReads
    const sample = cacheReads.sampledMissesOf(cache)
    return { misses, sampled: sample.length, prefixes: prefixesOf(sample, misses) }
  })
  done()
}

/** Returns the frequent prefixes in a sample. It divides the exact number of misses for each reason among them. */
function prefixesOf(sample: readonly SampledMiss[], exact: Misses): Static<typeof MissPrefix>[] {
  const all = weightsOf(sample)
  const estimateOf = (group: readonly SampledMiss[]): Misses => {
    const weights = weightsOf(group)
    const of = (reason: AbsenceReason) => Math.round((exact[reason] * weights[reason]) / Math.max(1, all[reason]))
    return { evicted: of('evicted'), expired: of('expired'), deleted: of('deleted'), never: of('never') }
  }
  const below = (parent: string, members: readonly SampledMiss[], level: number): Static<typeof MissPrefix>[] => {
    if (level > missLevelsMax) return []
    return [...byNextLevel(members)].flatMap(([name, group]) => {
      if (group.length < samplesMin) return []
      const row = { prefix: parent + name, parent, misses: estimateOf(group) }
      return missesOf(row.misses) < shareMin * missesOf(exact) ? [] : [row, ...below(row.prefix, group, level + 1)]
    })
  }
  return below('', sample, 1)
}

/** Groups misses by the first level of their keys, which it removes. It leaves out the keys that have none. */
function byNextLevel(misses: readonly SampledMiss[]): Map<string, SampledMiss[]> {
  const groups = new Map<string, SampledMiss[]>()
  // This runs for every level of every sample while commands wait, so it avoids the slow spread of an object.
  for (const miss of misses) {
    const { bytes, from, to, reason, weight } = miss
    const end = levelEndOf(miss, from)
    if (end === from) continue
    const level = keyTextOf({ bytes, from, to: end })
    const group = groups.get(level) ?? []
    if (group.push({ bytes, from: end, to, reason, weight }) === 1) groups.set(level, group)
  }
  return groups
}

function weightsOf(misses: readonly SampledMiss[]): Misses {
  const weights = { evicted: 0, expired: 0, deleted: 0, never: 0 }
  for (const { reason, weight } of misses) weights[reason] += weight
  return weights
}
