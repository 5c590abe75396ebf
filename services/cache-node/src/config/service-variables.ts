/**
 * Matches the names of variables that Kubernetes injects for every Service in the namespace, and Docker for every link.
 * A Service named `ringhold` or `ringhold-peers` produces variables with the node's own prefix:
 *
 *      RINGHOLD_SERVICE_HOST=10.96.0.7           RINGHOLD_PORT=tcp://10.96.0.7:7001
 *      RINGHOLD_SERVICE_PORT_CLIENT=7001         RINGHOLD_PEERS_PORT_7101_TCP_ADDR=10.96.0.8
 *      RINGHOLD_NAME=/shop/ringhold              RINGHOLD_ENV_NODE_VERSION=24.1.0
 */

const byName = /^RINGHOLD_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?|ENV_.+)$/
const addressName = /^RINGHOLD_(.+_)?PORT$/
const address = /^(tcp|udp|sctp):\/\//
const linkName = /^RINGHOLD_(.+_)?NAME$/
const link = /^\/[^/]+\/[^/]+$/

/** Returns whether a variable looks like one injected for a Kubernetes Service or a Docker link. */
export function isServiceVariable(name: string, value = ''): boolean {
  if (byName.test(name)) return true
  return (addressName.test(name) && address.test(value)) || (linkName.test(name) && link.test(value))
}

/** Returns the names of the RINGHOLD_* variables that Kubernetes or Docker injected. */
export function serviceVariables(environment: NodeJS.ProcessEnv): string[] {
  return Object.keys(environment).filter((name) => isServiceVariable(name, environment[name]))
}
