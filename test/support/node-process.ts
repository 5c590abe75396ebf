/**
 * Runs a real node as a child process, configured by environment variables. Signals go only to that process's ID. The
 * node poisons what it has borrowed if this process does, and its failed assertions count as failures of this process.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { selfChecks, violated } from '@ringhold/sdk/internal/protocol'
import type { Test } from 'tap'
import { until } from './until.ts'

const main = createRequire(import.meta.url).resolve('@ringhold/cache-node/main')
const outputCharsMax = 65_536
const measuresCoverage = Boolean(process.env.NODE_V8_COVERAGE)
const ownPreloads = measuresCoverage ? [import.meta.resolve('./save-coverage.ts')] : []
/** A node that has not saved its coverage after this long, for example because it is paused, is killed without it. */
const saveCoverageMs = 5_000

// Running only `tsc` leaves the bundle stale, and the tests would silently run the old code.
if (statSync(join(main, '../.tsbuildinfo')).mtimeMs > statSync(main).mtimeMs)
  throw new Error(`${main} is older than the compiled sources: run \`npm run build\``)

export interface NodeProcessOptions {
  /** Environment variables for the node and its preloaded modules. Ports that are not set default to free ones. */
  readonly env?: Readonly<Record<string, string>>
  readonly args?: readonly string[]
  /** The URLs of modules to import before the node starts. */
  readonly preload?: readonly string[]
  /** Command-line flags for Node.js. */
  readonly flags?: readonly string[]
  /** The path of the program to run. Default: the node built from this checkout. */
  readonly program?: string | undefined
  /** The Linux network namespace to run in. Default: the namespace of this process. */
  readonly namespace?: string | undefined
  /** The limit of open files (`ulimit -n`). Default: the limit of this process. */
  readonly openFilesMax?: number
}

/** A process's exit code or terminating signal, or undefined if it could not be spawned. */
export type Ending = number | NodeJS.Signals | undefined

export class NodeProcess {
  readonly name: string
  /** The client URL that the node was configured to listen on. */
  readonly url: string
  readonly peerUrl: string
  readonly child: ChildProcess
  /** Resolves when the process has exited and all its output has been read. */
  readonly ended: Promise<Ending>
  /** The most recent output of the process, up to `outputCharsMax` characters per stream. */
  stdout = ''
  stderr = ''
  #isEnded = false
  #isAskedToEnd = false

  constructor(options: NodeProcessOptions = {}) {
    const { env = {}, args = [], preload = [], flags = [], program = main, namespace, openFilesMax } = options
    const { RINGHOLD_NAME = '', RINGHOLD_HOST = '127.0.0.1', RINGHOLD_PORT = '0', RINGHOLD_PEER_PORT = '0' } = env
    this.name = RINGHOLD_NAME
    this.url = `http://${RINGHOLD_HOST}:${RINGHOLD_PORT}`
    this.peerUrl = `http://${RINGHOLD_HOST}:${RINGHOLD_PEER_PORT}`
    const imports = [...ownPreloads, ...preload].flatMap((url) => ['--import', url])
    const words = [process.execPath, ...flags, ...imports, program, ...args]
    if (openFilesMax !== undefined) words.unshift('sh', '-c', `ulimit -n ${openFilesMax} && exec "$@"`, 'sh')
    const [command, ...rest] = namespace === undefined ? words : ['ip', 'netns', 'exec', namespace, ...words]
    this.child = spawn(command as string, rest, {
      env: {
        PATH: process.env.PATH,
        ...(selfChecks.poisons && { NODE_DEBUG: 'ringhold' }),
        RINGHOLD_PORT,
        RINGHOLD_PEER_PORT,
        ...env,
      },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    for (const stream of ['stdout', 'stderr'] as const) {
      this.child[stream]?.setEncoding('utf8').on('data', (text: string) => {
        if (text.includes('assertion failed: ')) violated(`no assertion fails in ${this.name}: ${text.slice(0, 2_000)}`)
        this[stream] = (this[stream] + text).slice(-outputCharsMax)
      })
    }
    this.ended = new Promise((resolve) => {
      const end = (ending: Ending) => {
        this.#isEnded = true
        resolve(ending)
      }
      this.child.once('close', (code, signal) => end(code ?? signal ?? undefined))
      this.child.once('error', () => end(undefined))
    })
  }

  get isRunning(): boolean {
    return !this.#isEnded
  }

  /** Whether `end()` was called while the process was running. */
  get isAskedToEnd(): boolean {
    return this.#isAskedToEnd
  }

  /** Whether the process exited without a call to `end()`. */
  get endedByItself(): boolean {
    return this.#isEnded && !this.#isAskedToEnd
  }

  get output(): string {
    return this.stdout + this.stderr
  }

  /**
   * Resolves with the node's advertised URLs once it logs "ready". This needs a log level of `info` or more verbose.
   */
  async ready(): Promise<{ readonly client: string; readonly peer: string }> {
    return JSON.parse(await this.#readyLine()).urls
  }

  /** Resolves with the bound port for Redis clients once the node logs "ready". RINGHOLD_RESP_PORT must be set. */
  async respPort(): Promise<number> {
    return JSON.parse(await this.#readyLine()).respPort
  }

  async #readyLine(): Promise<string> {
    const line = () => /^.*"msg":"ready".*$(?=\n)/m.exec(this.stdout)?.[0]
    await until(() => line() ?? !this.isRunning, `the node is ready: ${this.output}`)
    const found = line()
    if (found === undefined) throw new Error(`the node exited before it was ready: ${this.output}`)
    return found
  }

  signal(signal: NodeJS.Signals): void {
    if (this.isRunning) this.child.kill(signal)
  }

  /** Sends a signal, and resolves when the process has exited. */
  end(signal: NodeJS.Signals = 'SIGKILL'): Promise<Ending> {
    this.#isAskedToEnd ||= this.isRunning
    if (measuresCoverage && signal === 'SIGKILL') {
      this.signal('SIGUSR2')
      setTimeout(() => this.signal(signal), saveCoverageMs).unref()
    } else this.signal(signal)
    return this.ended
  }
}

/** Starts a node that is killed when the test ends. Does not wait until the node is ready. */
export function startProcess(t: Test, options: NodeProcessOptions = {}): NodeProcess {
  const node = new NodeProcess(options)
  t.teardown(() => node.end())
  return node
}
