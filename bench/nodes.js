/** Starts the Ringhold nodes of a benchmark on free loopback ports. They end with this process. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { json } from 'node:stream/consumers'
import { freePorts } from '../test/support/free-ports.ts'
import { thisBuild } from './peers/builds.js'
import { host, Servers, start } from './peers/processes.js'

/**
 * @typedef {{ ca: string, cert: string, key: string }} TlsFiles
 *
 * @typedef {object} NodeOptions
 * @property {number} [copies]                               default: 1
 * @property {string} [memory]                               RINGHOLD_MEMORY
 * @property {boolean} [hasSecret]
 * @property {boolean} [hasRedisPort]
 * @property {TlsFiles} [tls]
 * @property {import('./peers/builds.js').Build} [build]     default: the working tree
 * @property {string} [probe]   the URL of a module that each node loads first, and that can exchange messages with this process
 * @property {Record<string, string>} [env]                  further variables of every node
 */

/** Timeouts for the SDK that are long enough that no call fails on a slow machine. */
export const timeouts = { timeoutMs: 60_000, connectTimeoutMs: 60_000 }

// A signal would otherwise end this process without the `exit` event, on which its children are killed.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))

/**
 * Starts a fleet, and waits until all nodes agree on the ring and all replicas are in sync.
 *
 * @param {number} size
 * @param {NodeOptions} options
 */
export async function startNodes(size, options = {}) {
  const { copies = 1, memory, hasSecret, hasRedisPort, tls, build = thisBuild, probe, env } = options
  const [ports, peerPorts] = [await freePorts(size), await freePorts(size)]
  const redisPorts = hasRedisPort ? await freePorts(size) : []
  const names = ports.map((_, index) => `node-${index + 1}`)
  const envOf = (index) => ({
    PATH: process.env.PATH,
    RINGHOLD_NAME: names[index],
    RINGHOLD_PORT: String(ports[index]),
    RINGHOLD_PEER_PORT: String(peerPorts[index]),
    RINGHOLD_SEEDS: peerPorts.map((port) => `${host}:${port}`).join(','),
    RINGHOLD_COPIES: String(copies),
    RINGHOLD_LOG_LEVEL: 'silent',
    ...(memory && { RINGHOLD_MEMORY: memory }),
    ...(hasSecret && { RINGHOLD_SECRET: 'secret-of-the-benchmark' }),
    ...(hasRedisPort && { RINGHOLD_RESP_PORT: String(redisPorts[index]) }),
    ...(tls && { RINGHOLD_TLS_CERT: tls.cert, RINGHOLD_TLS_KEY: tls.key, RINGHOLD_TLS_CA: tls.ca }),
    ...env,
  })
  const args = probe === undefined ? [build.node] : ['--import', probe, build.node]
  const children = names.map((_, index) => start(process.execPath, args, envOf(index), { hasIpc: probe !== undefined }))
  const nodes = new Servers(ports, children)
  const fromAll = (path) => Promise.all(ports.map((port) => getJson(port, path, tls)))
  const doAgree = async () =>
    (await fromAll('/v1/topology')).every(
      ({ ring, members }, _, [first]) =>
        ring === first.ring && members.filter(({ status }) => status === 'alive').length === size,
    )
  await nodes.until(doAgree, 'the nodes agree on the ring')
  const areInSync = async () => (await fromAll('/v1/stats')).every((stats) => stats.copies.underReplicatedTokens === 0)
  if (Math.min(copies, size) > 1) await nodes.until(areInSync, 'the replicas are in sync')
  const urls = ports.map((port) => `${tls ? 'https' : 'http'}://${host}:${port}`)
  return Object.assign(nodes, { names, urls, redisPorts })
}

/**
 * Requests a JSON document from a node.
 *
 * @returns {Promise<any>}
 */
export async function getJson(port, path, tls) {
  const options = { host, port, path, agent: false, signal: AbortSignal.timeout(10_000) }
  const request = tls ? https.get({ ...options, ca: readFileSync(tls.ca) }) : http.get(options)
  const [response] = await once(request, 'response')
  return json(response)
}
