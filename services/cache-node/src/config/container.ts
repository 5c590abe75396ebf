/**
 * Adapts a node to running in a container: checks the memory limit, and recognizes the environment variables that
 * Kubernetes and Docker inject.
 */
import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { posix } from 'node:path'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { accountSizesFor, containerBytesFor, memoryBytesFor, totalOf } from '../memory/sizes.ts'
import { bytesMaxMin } from '../store/byte-store.ts'
import { isServiceVariable } from './foreign-variables.ts'

const mebibyte = 2 ** 20

/**
 * The least memory in addition to RINGHOLD_MEMORY with which a node starts. It does not follow the formula, because a
 * container that started with the previous version must still start.
 */
const spareBytesMin = 160 * mebibyte

/**
 * Returns the container's memory limit, or undefined if it has none. Node.js reads it from the cgroup (v1 or v2), and
 * reports a missing limit as 0 or as more than the machine has.
 */
export function containerLimit(reported = process.constrainedMemory(), machineBytes = totalmem()): number | undefined {
  return reported > 0 && reported < machineBytes ? reported : undefined
}

/**
 * Returns the lowest of a limit and those of the parent cgroups, such as a systemd slice, which Node.js does not read.
 * Only RINGHOLD_MEMORY=auto uses it, because a node with an explicit size must start wherever it did before.
 */
export function withParentLimits(limitBytes: number | undefined, read = textOrNothing): number | undefined {
  const cgroups = read('/proc/self/cgroup')
  const v1 = /^\d+:(?:.*,)?memory(?:,.*)?:(\/.*)/m.exec(cgroups)?.[1]
  const [root, file] = v1 === undefined ? ['', 'memory.max'] : ['/memory', 'memory.limit_in_bytes']
  let lowest = limitBytes ?? Number.POSITIVE_INFINITY
  for (let path = v1 ?? /^0::(\/.*)/m.exec(cgroups)?.[1] ?? '/'; path !== '/';) {
    path = posix.dirname(path)
    lowest = Math.min(lowest, Number(read(posix.join('/sys/fs/cgroup', root, path, file))) || lowest)
  }
  return lowest === limitBytes ? limitBytes : containerLimit(lowest)
}

function textOrNothing(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** Returns the value of RINGHOLD_MEMORY=auto in a container with this limit. */
export function autoMemoryBytes(limitBytes: number): number {
  return Math.max(bytesMaxMin, memoryBytesFor(limitBytes))
}

/** Returns by how much the container is smaller than the formula without connections, or 0. */
export function shortfallBytes(memoryBytes: number, limitBytes = containerLimit()): number {
  return limitBytes === undefined ? 0 : Math.max(0, containerBytesFor(memoryBytes) - limitBytes)
}

/**
 * Checks the container's limit, because the kernel kills a process that exceeds it without warning. Throws
 * RINGHOLD_BAD_CONFIG if the limit is far too low, and returns a warning if smaller accounts cannot make up for it.
 */
export function checkContainer(memoryBytes: number, limitBytes: number | undefined): string | undefined {
  if (limitBytes === undefined) return undefined
  const shortfall = shortfallBytes(memoryBytes, limitBytes)
  const fitting = autoMemoryBytes(limitBytes)
  const lower =
    shortfallBytes(fitting, limitBytes) > 0 ? '' : `, or set RINGHOLD_MEMORY to auto or ${mebibytes(fitting)}`
  const detail = `the container's memory limit is ${mebibytes(limitBytes)}, but the node needs ${mebibytes(containerBytesFor(memoryBytes))}: raise the limit${lower}`
  if (limitBytes < memoryBytes + spareBytesMin) throw new RingholdError('RINGHOLD_BAD_CONFIG', { detail })
  const savedBytes = totalOf(accountSizesFor(memoryBytes)) - totalOf(accountSizesFor(memoryBytes, Infinity))
  return shortfall > savedBytes ? `the kernel may kill this node when it is full, because ${detail}` : undefined
}

function mebibytes(bytes: number): string {
  return `${Math.ceil(bytes / mebibyte)}MiB`
}

/** Returns the names of the RINGHOLD_* variables that Kubernetes or Docker injected. */
export function serviceVariables(environment: NodeJS.ProcessEnv): string[] {
  return Object.keys(environment).filter((name) => isServiceVariable(name, environment[name]))
}

/** Returns whether these are the variables of a process in a Kubernetes pod. */
export function isPod(environment: NodeJS.ProcessEnv): boolean {
  return environment.KUBERNETES_SERVICE_HOST !== undefined
}
