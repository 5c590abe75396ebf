/** Starts a Valkey cluster if `valkey-server` is on the PATH, and otherwise a Redis Cluster. */
import { execFileSync, spawnSync } from 'node:child_process'
import { freePorts } from '../../test/support/free-ports.ts'
import { host, isInstalled, Servers, start } from './processes.js'

const slotCount = 16_384

const product = ['valkey', 'redis'].find((name) => isInstalled(`${name}-server`) && isInstalled(`${name}-cli`))

/** The name of the installed server's command-line client. */
export const redisCli = `${product}-cli`

/** Returns the installed server's name and version, such as "Valkey 9.1.0", or undefined if there is none. */
export function redisVersion() {
  if (product === undefined) return undefined
  const output = execFileSync(`${product}-server`, ['--version'], { encoding: 'utf8' })
  // Valkey also installs itself as `redis-server`.
  const name = product === 'valkey' || /valkey/i.test(output) ? 'Valkey' : 'Redis'
  return `${name} ${/v=(\S+)/.exec(output)?.[1] ?? ''}`.trim()
}

/**
 * Starts `primaries` primaries with `copies - 1` replicas each, and waits until the replicas are in sync. With `tls`,
 * clients, replication and the cluster bus all use TLS. Returns undefined if no suitable server is installed.
 */
export async function startRedis(primaries, { copies, folder, tls = undefined }) {
  if (product === undefined || (tls && !supportsTls())) return undefined
  const count = primaries * copies
  const both = await freePorts(2 * count)
  const ports = both.slice(count)
  const children = ports.map((port, at) =>
    start(`${product}-server`, [
      ...(tls ? tlsArguments(port, tls) : ['--port', String(port)]),
      ...['--bind', host, '--save', '', '--appendonly', 'no', '--dir', folder, '--dbfilename', `${port}.rdb`],
      ...['--cluster-enabled', 'yes', '--cluster-config-file', `nodes-${port}.conf`],
      // A Redis node without peers does not know its own IP address, and would announce an empty one to clients.
      ...['--cluster-port', String(both[at]), '--cluster-announce-ip', host],
      // By default, a primary waits five seconds before it syncs a new replica.
      ...['--repl-diskless-sync-delay', '0'],
    ]),
  )
  const servers = await new Servers(ports, children).listening()
  const trust = tls ? ['--tls', '--cacert', tls.ca] : []
  const cli = (...words) =>
    execFileSync(redisCli, [...trust, ...words.map(String)], { encoding: 'utf8', timeout: 120_000 })
  if (count === 1) {
    // `--cluster create` requires at least three servers.
    cli('-p', ports[0], 'cluster', 'addslots', ...Array(slotCount).keys())
  } else {
    const addresses = ports.map((port) => `${host}:${port}`)
    cli('--cluster', 'create', ...addresses, '--cluster-replicas', copies - 1, '--cluster-yes')
  }
  const countOf = (command, line) => ports.filter((port) => cli('-p', port, ...command).includes(line)).length
  await servers.until(() => countOf(['cluster', 'info'], 'cluster_state:ok') === count, 'the cluster is up')
  const areInSync = () => countOf(['info', 'replication'], 'master_link_status:up') === count - primaries
  await servers.until(areInSync, 'the replicas are in sync')
  return servers
}

/** Starts one primary and its replica without cluster mode, and waits until they are in sync. */
export async function startRedisPair(folder) {
  const ports = await freePorts(2)
  const children = ports.map((port, at) =>
    start(`${product}-server`, [
      ...['--port', String(port), '--bind', host, '--save', '', '--dir', folder, '--dbfilename', `${port}.rdb`],
      ...['--repl-diskless-sync-delay', '0', ...(at === 0 ? [] : ['--replicaof', host, String(ports[0])])],
    ]),
  )
  const servers = await new Servers(ports, children).listening()
  const info = () => execFileSync(redisCli, ['-p', String(ports[1]), 'info', 'replication'])
  await servers.until(() => info().includes('master_link_status:up'), 'the replica is in sync')
  return servers
}

/** Returns whether the installed programs were compiled with TLS, which is optional. */
function supportsTls() {
  return spawnSync(redisCli, ['--help']).output.join('').includes('--tls')
}

function tlsArguments(port, { ca, cert, key }) {
  return [
    ...['--port', '0', '--tls-port', String(port), '--tls-auth-clients', 'no'],
    ...['--tls-cluster', 'yes', '--tls-replication', 'yes'],
    ...['--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca],
  ]
}
