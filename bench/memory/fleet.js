/** Starts the fleet that the memory benchmark measures, with the allocator settings of the container image. */
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { lineOf } from '@ringhold/cache-node/tokens'
import { Agent, request } from 'undici'
import { makeCertificates } from '../../cli/dist/fleet/certificates.js'
import { allocatorEnv } from '../../services/cache-node/dist/config/allocator.js'
import { freePorts } from '../../test/support/dist/free-ports.js'
import { Servers, start } from '../peers/processes.js'

const main = createRequire(import.meta.url).resolve('@ringhold/cache-node/main')

/** Eight access tokens can fill the script cache. All other clients are anonymous. */
const tokens = Array.from({ length: 8 }, (_, at) => `token-${at}-of-the-benchmark`)

/** Resolves with the node processes, and with the settings that clients need. Writes its files to `folder`. */
export async function startFleet({ count, memory, hasTls, folder }) {
  const tokensFile = join(folder, 'tokens')
  const lines = tokens.map((token, at) => lineOf(`client-${at}`, token, ['write']))
  writeFileSync(tokensFile, [...lines, 'anonymous admin'].join('\n'))
  const files = hasTls ? await makeCertificates(folder, [['node']]) : undefined
  const tls = files && { ca: readFileSync(files.ca, 'utf8') }
  const ports = await freePorts(count * 3)
  const seeds = ports.slice(count, 2 * count).map((port) => `127.0.0.1:${port}`)
  const children = seeds.map((_, index) =>
    start(process.execPath, [main], {
      PATH: process.env.PATH,
      ...(process.env.NODE_OPTIONS && { NODE_OPTIONS: process.env.NODE_OPTIONS }),
      ...allocatorEnv,
      ...(files && {
        RINGHOLD_TLS_CERT: files.made[0].cert,
        RINGHOLD_TLS_KEY: files.made[0].key,
        RINGHOLD_TLS_CA: files.ca,
      }),
      RINGHOLD_NAME: `node-${index + 1}`,
      RINGHOLD_PORT: String(ports[index]),
      RINGHOLD_PEER_PORT: String(ports[count + index]),
      RINGHOLD_RESP_PORT: String(ports[2 * count + index]),
      RINGHOLD_SEEDS: seeds.join(','),
      RINGHOLD_MEMORY: memory,
      RINGHOLD_COPIES: String(Math.min(2, count)),
      RINGHOLD_CACHES: '{"large":{"valueBytesMax":8388608}}',
      RINGHOLD_SECRET: 'secret-of-the-benchmark',
      RINGHOLD_TOKENS: tokensFile,
      RINGHOLD_LOG_LEVEL: 'silent',
    }),
  )
  const nodes = new Servers(ports.slice(0, count), children)
  const urls = nodes.ports.map((port) => `${hasTls ? 'https' : 'http'}://127.0.0.1:${port}`)
  const dispatcher = new Agent({ connect: tls })
  const topologyOf = async (url) => (await request(`${url}/v1/topology`, { dispatcher })).body.json()
  await nodes.until(async () => {
    const topologies = await Promise.all(urls.map(topologyOf))
    return topologies.every(({ members, ring }) => members.length === count && ring === topologies[0].ring)
  }, 'the nodes agree')
  await dispatcher.close()
  const pids = children.map(({ pid }) => pid)
  return { nodes, settings: { urls, pids, respPort: ports[2 * count], tls, tokens } }
}
