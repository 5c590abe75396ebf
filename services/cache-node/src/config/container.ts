/**
 * Adapts a node to running in a container: checks the memory limit, and recognizes the environment variables that
 * Kubernetes and Docker inject.
 */
import { totalmem } from 'node:os'
import { RingholdError } from '@ringhold/sdk/protocol'
import { bytesMaxMin } from '../store/byte-store.ts'

const mebibyte = 2 ** 20

/**
 * The memory that a node needs in addition to RINGHOLD_MEMORY, for code, buffers and in-flight requests. Measured with
 * `npm run bench:memory`.
 */
export const overheadBytes = 160 * mebibyte

/**
 * Throws RINGHOLD_BAD_CONFIG if the container's memory limit is too low for the node, because the kernel would later
 * kill the process without warning. `allowedBytes` is the cgroup limit (v1 or v2). Without a limit, it is 0 or exceeds
 * the machine's memory.
 */
export function refuseSmallContainer(memoryBytesMax: number, allowedBytes: number, machineBytes = totalmem()): void {
  const neededBytes = memoryBytesMax + overheadBytes
  if (allowedBytes <= 0 || allowedBytes >= machineBytes || allowedBytes >= neededBytes) return
  const fitting = Math.floor((allowedBytes - overheadBytes) / mebibyte)
  const smaller = fitting * mebibyte < bytesMaxMin ? '' : `, or lower RINGHOLD_MEMORY to ${fitting}MiB`
  throw new RingholdError('RINGHOLD_BAD_CONFIG', {
    detail: `the container's memory limit is ${mebibytes(allowedBytes)}, but the node needs ${mebibytes(neededBytes)}: raise the limit${smaller}`,
  })
}

/** The further memory that the Redis port needs to use its full limits. */
export const respOverheadBytes = 64 * mebibyte

/**
 * Returns how much of `respOverheadBytes` the container lacks, or 0 if the Redis port is off. The node lowers two limits
 * to make up for a part of it (memory/sizes.ts).
 */
export function respShortfallBytes(
  { memoryBytesMax, respPort }: { readonly memoryBytesMax: number; readonly respPort?: number | undefined },
  allowedBytes = process.constrainedMemory(),
): number {
  if (respPort === undefined || !allowedBytes) return 0
  const spareBytes = Math.max(0, allowedBytes - memoryBytesMax - overheadBytes)
  return Math.max(0, respOverheadBytes - spareBytes)
}

/** Returns the warning for a container that lacks memory for the Redis port. */
export function shortfallWarning(bytes: number): string {
  return `the container has little spare memory, so large Redis batches wait for each other and can still exhaust it: raise its limit by ${mebibytes(bytes)}`
}

function mebibytes(bytes: number): string {
  return `${Math.ceil(bytes / mebibyte)}MiB`
}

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

/** Returns the names of the RINGHOLD_* variables that Kubernetes or Docker injected. */
export function serviceVariables(environment: NodeJS.ProcessEnv): string[] {
  return Object.keys(environment).filter((name) => isServiceVariable(name, environment[name]))
}
