/** Runs a three-node fleet with the given `ringhold` launcher, on free ports and with a temporary state directory. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { freePorts } from '#support/free-ports.ts'

export interface UpEvent {
  readonly event: string
  readonly nodes?: readonly UpNode[]
}

interface UpNode {
  readonly name: string
  readonly url: string
  readonly pid: number
  readonly respPort?: number
}

const nodes = 3
/** Reserves ports for one additional node. */
const portsEach = nodes + 1
const portFlags = ['--port', '--peer-port', '--resp-port']

export class RunningFleet {
  readonly events: UpEvent[] = []
  readonly env: NodeJS.ProcessEnv
  readonly #folder: string
  readonly #up: ChildProcess
  #heard = () => {}

  private constructor(launcher: string, folder: string, port: number) {
    this.#folder = folder
    this.env = { PATH: process.env.PATH, RINGHOLD_STATE_DIR: folder }
    const ports = portFlags.flatMap((flag, at) => [flag, `${port + at * portsEach}`])
    this.#up = spawn(process.execPath, [launcher, 'up', '--json', '--nodes', `${nodes}`, ...ports], {
      env: this.env,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    createInterface({ input: this.#up.stdout as NodeJS.ReadableStream }).on('line', (line) => {
      this.events.push(JSON.parse(line) as UpEvent)
      this.#heard()
    })
    this.#up.once('exit', () => this.#heard())
  }

  static async start(launcher: string): Promise<RunningFleet> {
    const folder = await mkdtemp(join(tmpdir(), 'ringhold-release-'))
    const [port = 0] = await freePorts(portFlags.length * portsEach)
    const fleet = new RunningFleet(launcher, folder, port)
    try {
      await fleet.until('ready')
      return fleet
    } catch (error) {
      await fleet.stop()
      throw error
    }
  }

  /**
   * Resolves with the launcher's first event of the given name. It needs no timeout, because the launcher exits when
   * one of its own deadlines passes.
   */
  async until(name: string): Promise<UpEvent> {
    for (;;) {
      const found = this.events.find(({ event }) => event === name)
      if (found !== undefined) return found
      if (this.#up.exitCode !== null || this.#up.signalCode !== null)
        throw new Error(`the launcher exited before the ${name} event`)
      await new Promise<void>((resolve) => {
        this.#heard = resolve
      })
    }
  }

  /** Stops the fleet gracefully and removes its state directory. */
  async stop(): Promise<void> {
    if (this.#up.exitCode === null && this.#up.signalCode === null) {
      const ended = once(this.#up, 'close')
      this.#up.kill('SIGTERM')
      await ended
    }
    await rm(this.#folder, { recursive: true, force: true })
  }
}
