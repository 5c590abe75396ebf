/**
 * Sorts the failures of a starting node into two kinds, so that a supervisor knows whether to start it again.
 *
 *      exit code 2    Only an operator can fix it: an invalid variable, a missing or invalid file, a forbidden port.
 *      exit code 1    It can go away by itself: an address or name that does not exist yet, a port or node name that
 *                     is still in use, a seed of another fleet, a file system that does not respond.
 */
import { isIP } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'

/** The address of one of the node's ports. */
export interface ListenAddress {
  readonly host: string
  readonly port: number
  /** The environment variable that sets the port. Error messages name it. */
  readonly variable: string
}

/** A startup error that may go away without a configuration change, for example once the network is up. */
export class TemporaryConfigError extends RingholdError {
  constructor(detail: string, cause?: unknown) {
    super('RINGHOLD_BAD_CONFIG', { detail, cause })
  }
}

/**
 * The error codes of a file read that may go away by themselves, because they come from the state of the machine or of
 * a network file system.
 */
const temporaryReadCodes = new Set([
  'EAGAIN',
  'EBUSY',
  'EHOSTDOWN',
  'EHOSTUNREACH',
  'EINTR',
  'EIO',
  'EMFILE',
  'ENFILE',
  'ENODEV',
  'ENOMEM',
  'ENOTCONN',
  'ESTALE',
  'ETIMEDOUT',
  // This is ESTALE (stale NFS file handle), for which Node.js has no name on Linux.
  'Unknown system error -116',
])

/** The error codes of `listen()` that are permanent, so that trying again would not help. */
const permanentListenCodes = new Set(['EACCES', 'EPERM', 'EAFNOSUPPORT', 'EINVAL', 'ERR_ACCESS_DENIED'])

/** The advice for a worker of `node:cluster`, which a process manager has started with the same ports as the others. */
const clusterAdvice =
  "Nodes cannot share a port, as they would in a process manager's cluster mode. To run several nodes on one machine, " +
  'give each its own RINGHOLD_NAME, RINGHOLD_PORT, RINGHOLD_PEER_PORT and, if set, RINGHOLD_RESP_PORT, and list their ' +
  'peer ports in RINGHOLD_SEEDS.'

/** Returns the exit code of a node process that failed with the given error. */
export function exitCodeOf(error: unknown): 1 | 2 {
  const isBadConfig = error instanceof RingholdError && error.code === 'RINGHOLD_BAD_CONFIG'
  return isBadConfig && !(error instanceof TemporaryConfigError) ? 2 : 1
}

/** Returns the error for a configured file that cannot be read. `cause` is the error of the system call. */
export function readFailure(detail: string, cause: unknown): RingholdError {
  if (temporaryReadCodes.has(codeOf(cause))) return new TemporaryConfigError(detail, cause)
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail, cause })
}

/** Returns the error for an address on which the node cannot listen. `cause` is the error of the system call. */
export function listenFailure({ host, port, variable }: ListenAddress, cause: unknown): RingholdError {
  const code = codeOf(cause)
  if (code === 'EADDRINUSE') {
    const detail = `${variable}: port ${port} on ${host} is already in use`
    const { isWorker } = process.getBuiltinModule('node:cluster')
    return new RingholdError('RINGHOLD_PORT_IN_USE', { detail, cause, ...(isWorker && { advice: clusterAdvice }) })
  }
  const detail = `cannot listen on RINGHOLD_HOST ${host}, ${variable} ${port} (${code})`
  if (!isAddressOrName(host)) {
    const advice = 'use an IP address or a host name, without a scheme, port or brackets'
    return new RingholdError('RINGHOLD_BAD_CONFIG', { detail: `${detail}: ${advice}`, cause })
  }
  // An address such as fe80::1%eth1 is invalid only until its interface exists.
  const isInterfaceMissing = code === 'EINVAL' && host.includes('%')
  if (permanentListenCodes.has(code) && !isInterfaceMissing)
    return new RingholdError('RINGHOLD_BAD_CONFIG', { detail, cause })
  return new TemporaryConfigError(`${detail}: if the network is still starting, a later start can succeed`, cause)
}

/** Throws RINGHOLD_BAD_CONFIG if two of the node's ports have the same number. Port 0 stands for any free port. */
export function refuseEqualPorts(addresses: readonly ListenAddress[]): void {
  for (const address of addresses) {
    const first = addresses.find(({ port }) => port === address.port) as ListenAddress
    if (address.port === 0 || first === address) continue
    const detail = `${first.variable} and ${address.variable} are both ${address.port}, but each needs its own port`
    throw new RingholdError('RINGHOLD_BAD_CONFIG', { detail })
  }
}

/** Returns whether a text is an IP address or has the form of a host name, whose last label is never a number. */
function isAddressOrName(host: string): boolean {
  return isIP(host) !== 0 || (/^([\p{L}\p{N}_-]{1,63}(\.|$))+$/u.test(host) && !/(^|\.)\d+\.?$/.test(host))
}

function codeOf(cause: unknown): string {
  return (cause as NodeJS.ErrnoException).code ?? String(cause)
}
