/** Starts and stops the benchmark's child processes, and reads their CPU time. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { until } from '../../test/support/until.ts'

export const host = '127.0.0.1'

/** All running child processes. They are killed when this process exits. */
const all = new Set()
process.on('exit', () => {
  for (const child of all) child.kill('SIGKILL')
})

/** The server processes of one fleet or cluster. */
export class Servers {
  /** @param {number[]} ports @param {import('node:child_process').ChildProcess[]} children */
  constructor(ports, children) {
    this.ports = ports
    this.children = children
  }

  get pids() {
    return this.children.map(({ pid }) => pid)
  }

  /** Returns the total CPU time of these servers in milliseconds. */
  cpuMs() {
    return this.children.reduce((sum, { pid }) => sum + cpuMsOf(pid), 0)
  }

  /** Returns the total resident size of these servers. */
  rssBytes() {
    const kibOf = (pid) => Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1])
    return this.children.reduce((sum, { pid }) => sum + 1_024 * kibOf(pid), 0)
  }

  /** Waits until `condition` holds. Rejects as soon as one of the servers exits. */
  async until(condition, what) {
    await until(() => this.children.some(hasExited) || condition(), what, { everyMs: 100 })
    const exited = this.children.find(hasExited)
    if (exited === undefined) return
    const status = exited.exitCode ?? exited.signalCode
    throw new Error(`\`${exited.spawnargs.join(' ')}\` exited with ${status} while waiting until ${what}`)
  }

  /** Waits until every server accepts connections. */
  async listening() {
    await this.until(async () => (await Promise.all(this.ports.map(isOpen))).every(Boolean), 'the servers listen')
    return this
  }

  async stop() {
    for (const child of this.children) {
      if (hasExited(child)) continue
      child.kill('SIGKILL')
      await once(child, 'exit')
    }
  }
}

/**
 * Returns the CPU time that the running threads of a process have used, in milliseconds. The process's own total in
 * /proc/PID/stat advances in steps of 10 ms, which is too coarse for low request rates.
 */
export function cpuMsOf(pid) {
  const nsOf = (thread) => Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10)
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + nsOf(thread), 0) / 1e6
}

export function start(command, args, env = process.env, { hasIpc = false } = {}) {
  return killOnExit(spawn(command, args, { env, stdio: ['ignore', 'ignore', 'inherit', hasIpc ? 'ipc' : 'ignore'] }))
}

/** Registers a child process to be killed when this process exits, and returns it. */
export function killOnExit(child) {
  all.add(child)
  return child.once('exit', () => all.delete(child))
}

/** Resolves to a child's next message, and rejects if the child exits first. */
export function replyOf(child, name) {
  return new Promise((resolve, reject) => {
    const onExit = (code) => reject(new Error(`${name} exited with code ${code}`))
    child.once('exit', onExit)
    child.once('message', (message) => {
      child.off('exit', onExit)
      resolve(message)
    })
  })
}

export function isInstalled(command) {
  try {
    execFileSync('sh', ['-c', `command -v ${command}`])
    return true
  } catch {
    return false
  }
}

function hasExited({ exitCode, signalCode }) {
  return exitCode !== null || signalCode !== null
}

function isOpen(port) {
  return new Promise((resolve) => {
    const socket = connect(port, host, () => resolve(true)).on('error', () => resolve(false))
    socket.on('connect', () => socket.destroy())
  })
}
