/** Starts the servers of the clients in clients.js. Each kind but `unreplicated` keeps two copies. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startNodes } from '../nodes.js'
import { hasLibrary } from '../peers/libraries.js'
import { redisVersion, startRedis, startRedisPair } from '../peers/redis-cluster.js'
import { clients } from './clients.js'

const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))

export const starts = {
  fleet: () => startFleet(2),
  unreplicated: () => startFleet(1),
  cluster: () => startRedis(3, { copies: 2, folder }),
  pair: () => startRedisPair(folder),
}

function startFleet(copies) {
  return startNodes(3, { copies, hasSecret: true, memory: '1GiB' })
}

/** Returns whether a client's servers and library are installed, and prints the reason if not. */
export function canRun(client) {
  const { needs } = clients[client]
  if (needs === undefined) return true
  const missing = redisVersion() === undefined ? 'Valkey or Redis' : hasLibrary(needs) ? undefined : needs
  if (missing !== undefined) console.log(`skipping ${client}: ${missing} is not installed; see bench/README.md`)
  return missing === undefined
}
