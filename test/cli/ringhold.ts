/**
 * Test helpers that run CLI commands and local fleets of real processes. Each fleet has its own ports and state
 * directory.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { isAlive } from '#cli/local-fleet/state-folder.js'
import { run } from '#cli/program.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import type { Test } from '#tap'

const bin = fileURLToPath(new URL('../../cli/bin/ringhold.js', import.meta.url))

export interface Ran {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface RunOptions {
  readonly env?: NodeJS.ProcessEnv
  readonly input?: string | Uint8Array
}

/** Runs a CLI command in a child process, as a user would, and returns its exit code and output. */
export async function ringhold(words: readonly string[], { env = {}, input = '' }: RunOptions = {}): Promise<Ran> {
  const child = spawn(process.execPath, [bin, ...words], { env: { ...process.env, ...env } })
  const output = { stdout: '', stderr: '' }
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
    output.stdout += chunk
  })
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
    output.stderr += chunk
  })
  child.stdin.on('error', () => undefined)
  child.stdin.end(input)
  const [code] = (await once(child, 'close')) as [number | null]
  return { code, ...output }
}

/** Runs a CLI command inside the test process. It gives the same output as a child process in a tenth of the time. */
export async function called(words: readonly string[], env: NodeJS.ProcessEnv): Promise<Ran> {
  const [stdout, stderr] = [new PassThrough(), new PassThrough()]
  const output = Promise.all([text(stdout), text(stderr)])
  const code = await run(words, { stdout, stderr }, { ...process.env, ...env })
  stdout.end()
  stderr.end()
  const [out, err] = await output
  return { code, stdout: out, stderr: err }
}

/** Runs a CLI command inside the test process, with the given bytes as its stdin. Do not run several at once. */
export async function calledWithInput(
  words: readonly string[],
  input: string | Uint8Array,
  env: NodeJS.ProcessEnv = {},
): Promise<Ran> {
  const original = Object.getOwnPropertyDescriptor(process, 'stdin') as PropertyDescriptor
  Object.defineProperty(process, 'stdin', { configurable: true, value: new PassThrough().end(input) })
  try {
    return await called(words, env)
  } finally {
    Object.defineProperty(process, 'stdin', original)
  }
}

/** Creates an empty state directory that is removed when the test ends. */
export function stateFolder(t: Test): string {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-test-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** Maximum number of nodes in a test fleet, for which ports are reserved. */
const nodesMax = 10

/** Finds free port ranges for a fleet, and returns the first client, peer and RESP port. */
export async function fleetPorts(): Promise<{ port: number; peerPort: number; respPort: number }> {
  const [port = 0] = await freePorts(3 * nodesMax)
  return { port, peerPort: port + nodesMax, respPort: port + 2 * nodesMax }
}

export interface NodeUnderTest {
  readonly name: string
  readonly url: string
  readonly peerUrl: string
  readonly respPort?: number
  readonly pid?: number
  readonly phase: string
}

type Event = { readonly event: string } & Record<string, unknown>

/** A running `ringhold up` process and the events that it has printed. */
export class FleetUnderTest {
  readonly folder: string
  readonly up: ChildProcess
  readonly events: Event[] = []
  /** Everything that `ringhold up` has printed on stderr. */
  stderr = ''

  constructor(folder: string, words: readonly string[], env: NodeJS.ProcessEnv = {}) {
    this.folder = folder
    this.up = spawn(process.execPath, [bin, 'up', '--json', ...words], {
      env: { ...process.env, ...env, RINGHOLD_STATE_DIR: folder },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    createInterface({ input: this.up.stdout as NodeJS.ReadableStream }).on('line', (line) =>
      this.events.push(JSON.parse(line) as Event),
    )
    this.up.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
      this.stderr += chunk
    })
  }

  get isRunning(): boolean {
    return this.up.exitCode === null && this.up.signalCode === null
  }

  /** The nodes as currently recorded in the supervisor's fleet.json. */
  get nodes(): NodeUnderTest[] {
    const record = JSON.parse(readFileSync(join(this.folder, 'fleet.json'), 'utf8')) as { nodes: NodeUnderTest[] }
    return record.nodes
  }

  /** The process IDs of the running nodes. */
  get pids(): number[] {
    return this.nodes.flatMap(({ pid }) => pid ?? [])
  }

  node(name: string): NodeUnderTest {
    const node = this.nodes.find((candidate) => candidate.name === name)
    if (!node) throw new Error(`there is no node ${name}`)
    return node
  }

  /** Runs a command against this fleet, inside the test process. Only one at a time may have an input. */
  call(words: readonly string[], input?: string | Uint8Array): Promise<Ran> {
    const env = { RINGHOLD_STATE_DIR: this.folder }
    return input === undefined ? called(words, env) : calledWithInput(words, input, env)
  }

  /** Runs a command against this fleet, in a child process. */
  run(words: readonly string[], options: RunOptions = {}): Promise<Ran> {
    return ringhold(words, { ...options, env: { RINGHOLD_STATE_DIR: this.folder, ...options.env } })
  }

  /**
   * Runs a command with `--json` inside the test process and parses its output. Throws unless the exit code is in
   * `codes`.
   */
  async json<T>(words: readonly string[], codes: readonly number[] = [0]): Promise<T> {
    return documentOf<T>(words, codes, await this.call([...words, '--json']))
  }

  /**
   * Runs a command with `--json` in a child process and parses its output. Throws unless the exit code is in `codes`.
   */
  async runJson<T>(words: readonly string[], codes: readonly number[] = [0]): Promise<T> {
    return documentOf<T>(words, codes, await this.run([...words, '--json']))
  }

  async until(event: string): Promise<void> {
    await until(() => this.has(event), `the event ${event} (stderr: ${this.stderr})`)
  }

  has(event: string): boolean {
    return this.events.some((candidate) => candidate.event === event)
  }

  /** Stops the fleet in any state, and kills all of its remaining processes. */
  async end(): Promise<void> {
    let pids: number[] = []
    try {
      pids = this.pids
    } catch {
      // The fleet has already stopped and removed its fleet.json.
    }
    if (this.isRunning) {
      this.up.kill('SIGTERM')
      await Promise.race([once(this.up, 'exit'), until(() => !this.isRunning, 'the end of up').catch(() => 0)])
      this.up.kill('SIGKILL')
    }
    for (const pid of pids.filter(isAlive)) process.kill(pid, 'SIGKILL')
  }
}

function documentOf<T>(words: readonly string[], codes: readonly number[], ran: Ran): T {
  if (codes.includes(ran.code ?? -1)) return JSON.parse(ran.stdout) as T
  throw new Error(`ringhold ${words.join(' ')} ended with ${ran.code}: ${ran.stdout}${ran.stderr}`)
}

/** Starts a local fleet and waits until it is ready. The fleet is stopped when the test ends. */
export async function startFleet(
  t: Test,
  words: readonly string[] = [],
  env: NodeJS.ProcessEnv = {},
): Promise<FleetUnderTest> {
  const { port, peerPort, respPort } = await fleetPorts()
  const range = ['--port', `${port}`, '--peer-port', `${peerPort}`, '--resp-port', `${respPort}`]
  const fleet = new FleetUnderTest(stateFolder(t), [...range, ...words], env)
  t.teardown(() => fleet.end())
  await until(() => fleet.has('ready') || !fleet.isRunning, 'a fleet that is ready')
  if (!fleet.has('ready')) throw new Error(`the fleet did not start: ${fleet.stderr}`)
  return fleet
}
