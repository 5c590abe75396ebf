/**
 * Starts the benchmarked servers on free loopback ports. Certificates and Redis Cluster's files go to a temporary
 * folder.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { makeCertificates } from '../../cli/dist/fleet/certificates.js'
import { freePorts } from '../../test/support/free-ports.ts'
import { startNodes } from '../nodes.js'
import { host, isInstalled, Servers, start } from './processes.js'
import { startRedis } from './redis-cluster.js'

/**
 * @typedef {object} Fleet                    the servers that one or more clients connect to
 * @property {string} name
 * @property {'ringhold' | 'redis' | 'memcached' | 'bare'} server
 * @property {'open' | 'secret' | 'tls'} security   for Ringhold, 'tls' includes a secret
 * @property {import('./builds.js').Build} build
 */

/**
 * Starts `count` servers for each fleet, with the given replication factor. For two copies, Redis needs twice as many
 * processes. Returns the servers by fleet name, without the fleets whose programs are not installed.
 *
 * @param {readonly Fleet[]} fleets
 */
export async function startServers(fleets, { count, copies }) {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const hasTls = fleets.some(({ security }) => security === 'tls') && isInstalled('openssl')
  const files = hasTls ? await makeTlsFiles(folder) : undefined
  const starts = { ringhold: startNodes, redis: startRedis, memcached: startMemcached, bare: startBare }
  const started = new Map()
  for (const { name, server, security, build } of fleets) {
    if (started.has(name) || (security === 'tls' && !hasTls)) continue
    const tls = security === 'tls' ? files : undefined
    const servers = await starts[server](count, { copies, folder, build, tls, hasSecret: security !== 'open' })
    if (servers) started.set(name, Object.assign(servers, { ca: tls?.ca }))
  }
  return started
}

/** @returns {Promise<import('../nodes.js').TlsFiles>} */
async function makeTlsFiles(folder) {
  const { ca, made } = await makeCertificates(folder, [['server']])
  return { ca, cert: made[0].cert, key: made[0].key }
}

async function startMemcached(count) {
  if (!isInstalled('memcached')) return undefined
  const ports = await freePorts(count)
  const root = process.getuid?.() === 0 ? ['-u', 'root'] : []
  const children = ports.map((port) =>
    start('memcached', ['-l', host, '-p', String(port), '-U', '0', '-t', '1', '-m', '256', ...root]),
  )
  return new Servers(ports, children).listening()
}

async function startBare(count) {
  const ports = await freePorts(count)
  const main = fileURLToPath(new URL('./bare-stream-server.js', import.meta.url))
  const children = ports.map((port) => start(process.execPath, [main, String(port)]))
  return new Servers(ports, children).listening()
}
