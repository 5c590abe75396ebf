/**
 * Machines on one bridge, for a program that sandbox.ts has started. Each has its own network, host name and /etc. The
 * program itself stands for the platform and for the application. Hosts files take the place of DNS.
 */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { until } from '#support/until.ts'

export type Variables = Readonly<Record<string, string>>
export type NameRecord = readonly [address: string, name: string]

const run = promisify(execFile)
const logCharsMax = 20_000

/** The variables that the image sets for a node. */
const imageVariables = Object.fromEntries(
  readFileSync('Dockerfile', 'utf8')
    .match(/^ENV (.*\\\n)*.*/gm)
    ?.flatMap((line) => line.match(/\w+=\S+/g) ?? [])
    .map((pair) => pair.split('=')) ?? [],
)

/** Runs the CLI on the application's machine, and resolves with its output. Rejects unless it exits with 0. */
export async function cli(words: string, env: Variables = {}): Promise<string> {
  const options = { env: { RINGHOLD_STATE_DIR: '/run/state', ...env } }
  return (await run(process.execPath, ['cli/bin/ringhold.js', ...words.split(' ')], options)).stdout.trim()
}

export class Bridge {
  readonly machines: Machine[] = []
  #records: readonly NameRecord[] = []

  /** `addresses` are those of the application's machine, in CIDR notation. */
  constructor(addresses: readonly string[]) {
    if (process.pid !== 1) throw new Error('this program changes mounts and interfaces, so start it with runSandboxed')
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run'])
    ip('link set lo up', 'link add bridge0 type bridge', 'link set bridge0 up')
    ip(...addresses.map((address) => addressCommand(address, 'bridge0')))
    createEtc('/run/etc')
    execFileSync('mount', ['--bind', '/run/etc', '/etc'])
  }

  /** Adds a machine with one interface for each address. Only the machine itself resolves `ownNames`. */
  async add(hostname: string, addresses: readonly string[], ownNames: readonly NameRecord[] = []): Promise<Machine> {
    const machine = new Machine(`m${this.machines.length + 1}`, hostname, addresses, ownNames)
    this.machines.push(machine)
    machine.resolve(this.#records)
    await until(machine.isConnected, `the interfaces of ${hostname} are up`, { everyMs: 100 })
    return machine
  }

  /** Replaces the names that all machines resolve. */
  publish(records: readonly NameRecord[]): void {
    this.#records = records
    writeHosts('/etc', records)
    for (const machine of this.machines) machine.resolve(records)
  }
}

export class Machine {
  readonly hostname: string
  /** The addresses, without the lengths of their prefixes. */
  readonly addresses: readonly string[]
  /** The latest output of the machine's programs. */
  log = ''
  /** The exit code or signal of each program that has ended. */
  readonly endings: (number | string)[] = []
  readonly #id: string
  readonly #etc: string
  readonly #ownNames: readonly NameRecord[]
  #child: ChildProcess | undefined

  constructor(id: string, hostname: string, addresses: readonly string[], ownNames: readonly NameRecord[]) {
    this.#id = id
    this.#etc = `/run/etc-${id}`
    this.#ownNames = ownNames
    this.hostname = hostname
    this.addresses = addresses.map((address) => address.replace(/\/.*/, ''))
    createEtc(this.#etc)
    ip(`netns add ${id}`, `-n ${id} link set lo up`)
    for (const [at, address] of addresses.entries()) {
      ip(`link add ${id}-${at} type veth peer name eth${at} netns ${id}`, `link set ${id}-${at} master bridge0 up`)
      ip(`-n ${id} ${addressCommand(address, `eth${at}`)}`, `-n ${id} link set eth${at} up`)
    }
    // Without this, every interface would answer ARP requests for the addresses of the others.
    const arpIgnore = 'echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore'
    execFileSync('ip', ['netns', 'exec', id, 'sh', '-c', arpIgnore])
  }

  get isRunning(): boolean {
    return this.#child !== undefined
  }

  readonly isConnected = (): boolean =>
    execFileSync('ip', ['-n', this.#id, 'link'], { encoding: 'utf8' }).match(/state UP/g)?.length ===
    this.addresses.length

  resolve(records: readonly NameRecord[]): void {
    writeHosts(this.#etc, [...this.#ownNames, ...records])
  }

  /** Writes a file, whose path must be below /etc. */
  writeFile(path: string, content: Uint8Array): void {
    if (!path.startsWith('/etc/')) throw new Error(`a machine has its own files only below /etc, but got ${path}`)
    const outside = join(this.#etc, path.slice('/etc'.length))
    mkdirSync(dirname(outside), { recursive: true })
    writeFileSync(outside, content)
  }

  /** Starts the machine's main program, as the image would. The checkout takes the place of the image's folder. */
  start(command: readonly string[], variables: Variables): void {
    const env = { PATH: process.env.PATH, TMPDIR: '/run', ...imageVariables, ...variables }
    this.#child = spawn('ip', this.#inside(command), { env, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', (text) => {
        this.log = (this.log + text).slice(-logCharsMax)
      })
    this.#child.once('close', (code, signal) => {
      this.endings.push(code ?? String(signal))
      this.#child = undefined
    })
  }

  /** Sends a signal to the main program, and kills it after the timeout. */
  async stop(signal: NodeJS.Signals, timeoutMs: number): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    const timer = setTimeout(() => child.kill('SIGKILL'), timeoutMs)
    child.kill(signal)
    await once(child, 'close')
    clearTimeout(timer)
  }

  /** Runs a command beside the main program. Rejects unless it exits with 0 in time. */
  async exec(command: readonly string[], timeoutMs: number): Promise<void> {
    await run('ip', this.#inside(command), { timeout: timeoutMs })
  }

  /** Takes the machine off the network, so that its addresses are silent. */
  unplug(): void {
    ip(...this.addresses.map((_, at) => `link set ${this.#id}-${at} nomaster`))
  }

  /** Loses all packets that this machine sends to the addresses of another one, as a firewall that drops them would. */
  block({ addresses }: Machine): void {
    ip(...addresses.map((address) => `-n ${this.#id} neighbour replace ${address} lladdr 02:00:00:00:00:01 dev eth0`))
  }

  /** Repeats a health check until it resolves. Rejects with the log if the time is up, or the main program has ended. */
  async untilHealthy(check: () => Promise<unknown>, wait: { everyMs: number; withinMs: number }): Promise<void> {
    await until(() => !this.isRunning || check().then(() => true), `${this.hostname} is healthy`, wait).catch(
      (cause) => {
        throw new Error(`${this.hostname} is not healthy: ${this.log}`, { cause })
      },
    )
    if (!this.isRunning) throw new Error(`${this.hostname} has exited: ${this.log}`)
  }

  #inside(command: readonly string[]): string[] {
    const setUp = `mount --bind ${this.#etc} /etc && hostname ${this.hostname} && exec "$@"`
    return ['netns', 'exec', this.#id, 'unshare', '--uts', 'sh', '-c', setUp, 'sh', ...command]
  }
}

function ip(...commands: readonly string[]): void {
  for (const command of commands) execFileSync('ip', command.split(' '))
}

function addressCommand(address: string, device: string): string {
  return `address add ${address} dev ${device}${address.includes(':') ? ' nodad' : ''}`
}

function createEtc(folder: string): void {
  mkdirSync(folder)
  writeFileSync(join(folder, 'nsswitch.conf'), 'hosts: files\n')
  writeFileSync(join(folder, 'host.conf'), 'multi on\n')
  writeHosts(folder, [])
}

/** Replaces a hosts file in one step, so that no lookup sees a part of it. */
function writeHosts(folder: string, records: readonly NameRecord[]): void {
  const lines = [['127.0.0.1', 'localhost'], ...records].map((record) => `${record.join(' ')}\n`)
  writeFileSync(join(folder, 'hosts.new'), lines.join(''))
  renameSync(join(folder, 'hosts.new'), join(folder, 'hosts'))
}
