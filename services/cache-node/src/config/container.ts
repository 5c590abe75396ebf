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

function mebibytes(bytes: number): string {
  return `${Math.ceil(bytes / mebibyte)}MiB`
}
