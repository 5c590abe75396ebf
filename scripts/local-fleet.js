/** Runs a temporary local fleet on free ports with `ringhold up`, for use in scripts. */
import { spawn } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { freePorts } from '#support/free-ports.ts'

const launcher = fileURLToPath(new URL('../cli/bin/ringhold.js', import.meta.url))
const readyWithinMs = 60_000

/**
 * Starts a fleet and resolves with its client URLs once all nodes agree on the ring. The returned `run` executes a
 * `ringhold` command against the fleet. The launcher has its own process group, so Ctrl-C does not reach it and the
 * caller must call `stop`.
 */
export async function startFleet(nodes = 5) {
  const [port] = await freePorts(2 * nodes)
  const stateDir = await mkdtemp(join(tmpdir(), 'ringhold-'))
  const options = ['--nodes', nodes, '--port', port, '--peer-port', port + nodes].map(String)
  const env = { ...process.env, RINGHOLD_STATE_DIR: stateDir }
  const run = (command) => spawn(process.execPath, [launcher, ...command], { env, stdio: ['ignore', 2, 2] })
  const child = spawn(process.execPath, [launcher, 'up', '--json', ...options], {
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  })
  const ended = new Promise((resolve) => child.once('exit', resolve))
  const stop = async () => {
    child.kill('SIGTERM')
    await ended
    await rm(stateDir, { recursive: true, force: true })
  }
  try {
    const { ring, nodes: members } = await readyEvent(child, ended)
    return { ring, urls: members.map(({ url }) => url), run, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Waits for the `ready` event in the launcher's output, which has one JSON document per line. */
function readyEvent(child, ended) {
  return new Promise((resolve, reject) => {
    const deadline = setTimeout(() => reject(new Error('the fleet was not ready within 60 s')), readyWithinMs)
    createInterface({ input: child.stdout }).on('line', (line) => {
      const event = JSON.parse(line)
      if (event.event !== 'ready') return
      clearTimeout(deadline)
      resolve(event)
    })
    ended.then((code) => {
      clearTimeout(deadline)
      reject(new Error(`the launcher exited with code ${code} before the fleet was ready`))
    })
  })
}
