/** A container must have room for the whole process of a node: above its limit the kernel ends it without a word. */
import { totalmem } from 'node:os'
import { RingholdError } from '@ringhold/sdk/protocol'
import { bytesMaxMin } from '../store/byte-store.ts'

const mebibyte = 2 ** 20

/** overheadBytes is what a node takes beside its memory for entries: code, buffers, requests under way (`npm run bench:memory`). */
export const overheadBytes = 160 * mebibyte

/**
 * refuseSmallContainer throws RINGHOLD_BAD_CONFIG when a container may use less than the node will take. `allowedBytes` is
 * its limit by cgroup, version 1 or 2; without one it is 0, or more than the machine has.
 */
export function refuseSmallContainer(memoryBytesMax: number, allowedBytes: number, machineBytes = totalmem()): void {
  const neededBytes = memoryBytesMax + overheadBytes
  if (allowedBytes <= 0 || allowedBytes >= machineBytes || allowedBytes >= neededBytes) return
  const fitting = Math.floor((allowedBytes - overheadBytes) / mebibyte)
  const smaller = fitting * mebibyte < bytesMaxMin ? '' : `, or RINGHOLD_MEMORY to ${fitting}MiB`
  throw new RingholdError('RINGHOLD_BAD_CONFIG', {
    detail: `the container may use ${mebibytes(allowedBytes)} and the node takes ${mebibytes(neededBytes)}: set the limit to that${smaller}`,
  })
}

function mebibytes(bytes: number): string {
  return `${Math.ceil(bytes / mebibyte)}MiB`
}
