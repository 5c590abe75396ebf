/**
 * Allocates consecutive free ports on 127.0.0.1. Tests, benchmarks and chaos runs may run concurrently, and another
 * process could take a port between the check and its use. Each process therefore reserves blocks of ports by listening
 * on a block's first port until it exits. Other processes find that port taken and try the next block.
 *
 *      20,000 ─ [claim │ 63 ports] [claim │ 63 ports] … ─ 32,000      below the ephemeral port range
 */
import { createServer, type Server } from 'node:net'

const portMin = 20_000
const portMax = 32_000
const blockSize = 64
const blocks = Math.floor((portMax - portMin) / blockSize)

/** The servers that reserve this process's port blocks, referenced here to prevent garbage collection. */
const claims: Server[] = []
/** The range of unused ports in the most recently reserved block. */
let next = 0
let end = 0
let last = Promise.resolve<unknown>(undefined)

/**
 * Returns `count` consecutive free ports. They are not handed out again, to this process or to any other, while this
 * process runs.
 */
export function freePorts(count: number): Promise<number[]> {
  if (count >= blockSize) throw new TypeError(`at most ${blockSize - 1} ports at a time`)
  const ports = last.then(() => take(count))
  last = ports.catch(() => undefined)
  return ports
}

/** Returns whether a port on 127.0.0.1 is free. */
export async function isFree(port: number): Promise<boolean> {
  const server = await listen(port)
  await new Promise((resolve) => (server === undefined ? resolve(undefined) : server.close(resolve)))
  return server !== undefined
}

async function take(count: number): Promise<number[]> {
  for (let tried = 0; tried < blocks;) {
    if (next + count > end) {
      await claimBlock()
      tried++
    }
    const ports = Array.from({ length: count }, (_, at) => next + at)
    next += count
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports
  }
  throw new Error(`could not find ${count} consecutive free ports`)
}

async function claimBlock(): Promise<void> {
  const first = Math.floor(Math.random() * blocks)
  for (let tried = 0; tried < blocks; tried++) {
    const port = portMin + ((first + tried) % blocks) * blockSize
    const claim = await listen(port)
    if (claim === undefined) continue
    claims.push(claim.unref())
    next = port + 1
    end = port + blockSize
    return
  }
  throw new Error(`all ${blocks} port blocks are in use`)
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(undefined))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}
