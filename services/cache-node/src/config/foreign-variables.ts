/** Recognizes the RINGHOLD_* variables that are not meant for a node. */

/** Variables that belong to other Ringhold programs. The node ignores them instead of rejecting them as unknown. */
const otherProgramsVariables = new Set([
  'RINGHOLD_ADDRESS_MAP',
  'RINGHOLD_NEXT_NAME',
  'RINGHOLD_NODES',
  'RINGHOLD_STATE_DIR',
  'RINGHOLD_TOKEN',
  'RINGHOLD_UNSTORAGE_NAME',
])

/**
 * Matches the names of variables that Kubernetes injects for every Service in the namespace, and Docker for every link.
 * A Service named `ringhold` or `ringhold-peers` produces variables with the node's own prefix:
 *
 *      RINGHOLD_SERVICE_HOST=10.96.0.7           RINGHOLD_PORT=tcp://10.96.0.7:7001
 *      RINGHOLD_SERVICE_PORT_CLIENT=7001         RINGHOLD_PEERS_PORT_7101_TCP_ADDR=10.96.0.8
 *      RINGHOLD_NAME=/shop/ringhold              RINGHOLD_ENV_NODE_VERSION=24.1.0
 */
const injectedName =
  /^RINGHOLD_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?|ENV_.+)$/
const addressName = /^RINGHOLD_(.+_)?PORT$/
const address = /^(tcp|udp|sctp):\/\//
const linkName = /^RINGHOLD_(.+_)?NAME$/
const link = /^\/[^/]+\/[^/]+$/

/** Returns whether a variable looks like one injected for a Kubernetes Service or a Docker link. */
export function isServiceVariable(name: string, value = ''): boolean {
  if (injectedName.test(name)) return true
  return (addressName.test(name) && address.test(value)) || (linkName.test(name) && link.test(value))
}

/** Returns whether a variable is meant for a node. Its name may still be unknown. */
export function isNodeVariable(name: string, value: string | undefined): boolean {
  return name.startsWith('RINGHOLD_') && !otherProgramsVariables.has(name) && !isServiceVariable(name, value)
}
