/** Starts the fleet that the memory benchmark measures, with the allocator settings of the container image. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { lineOf } from '@ringhold/cache-node/internal/tokens'
import { makeCertificates } from '../../cli/dist/fleet/certificates.js'
import { allocatorEnv } from '../../services/cache-node/dist/config/allocator.js'
import { startNodes } from '../nodes.js'

/** Eight access tokens can fill the script cache. All other clients are anonymous. */
const tokens = Array.from({ length: 8 }, (_, at) => `token-${at}-of-the-benchmark`)

/** Resolves with the node processes, and with the settings that clients need. Writes its files to `folder`. */
export async function startFleet({ count, memory, hasTls, folder }) {
  const tokensFile = join(folder, 'tokens')
  const lines = tokens.map((token, at) => lineOf(`client-${at}`, token, ['write']))
  writeFileSync(tokensFile, [...lines, 'anonymous admin'].join('\n'))
  const files = hasTls ? await makeCertificates(folder, [['node']]) : undefined
  const tls = files && { ca: readFileSync(files.ca, 'utf8') }
  const nodes = await startNodes(count, {
    copies: Math.min(2, count),
    memory,
    hasSecret: true,
    hasRedisPort: true,
    tls: files && { ca: files.ca, cert: files.made[0].cert, key: files.made[0].key },
    env: {
      ...(process.env.NODE_OPTIONS && { NODE_OPTIONS: process.env.NODE_OPTIONS }),
      ...allocatorEnv,
      RINGHOLD_CACHES: '{"large":{"valueBytesMax":8388608}}',
      RINGHOLD_TOKENS: tokensFile,
    },
  })
  return { nodes, settings: { urls: nodes.urls, pids: nodes.pids, respPort: nodes.redisPorts[0], tls, tokens } }
}
