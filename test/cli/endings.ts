/**
 * The table of how every CLI command ends with a closed output stream and with each stop signal. `endings.test.ts`
 * checks a sample of it, and `long/endings.long.ts` all of it.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, constants as modes, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { constants } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { BackupWriter } from '#cli/backup/backup-writer.js'
import { StateFolder } from '#cli/local-fleet/state-folder.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { connectTo, startServer } from '../redis/copy/ends.ts'
import { called, type FleetUnderTest, fleetPorts, stateFolder } from './ringhold.ts'

/** The command line that starts the CLI. */
export const cli = [process.execPath, fileURLToPath(new URL('../../cli/bin/ringhold.js', import.meta.url))]
/** Root needs no user namespace, and could not read a checkout in another user's home directory from within one. */
const asRoot = process.getuid?.() === 0 ? [] : ['--user', '--map-root-user']
/** Runs the command after it as process 1 of a new PID namespace, as a container without an init process does. */
const asProcess1 = ['unshare', ...asRoot, '--pid', '--fork', '--kill-child']

export type Stream = 'stdout' | 'stderr'
export type Signal = 'SIGINT' | 'SIGTERM' | 'SIGHUP'

interface Row {
  /** The arguments after the command's name. Files are in an empty working directory. */
  readonly words?: string
  /** Commands that run first. */
  readonly before?: readonly string[]
  /** What the command prints on stdout. */
  readonly prints?: RegExp
  /** A command whose output shows that the work was done, and that output. */
  readonly proof?: readonly [command: string, output: RegExp]
  /** A file that exists once the work is done. */
  readonly writes?: string
  /** Arguments that make the command fail, if it does not fail without a fleet. */
  readonly failing?: string
  /** Whether the command's result is lost with its stdout. */
  readonly needsStdout?: boolean
}

const isAbsent = ['get k', /KEY_NOT_FOUND/] as const

/**
 * The rows run in this order on a fleet that starts with one node. FILE is a path in the working directory, and REDIS
 * is the URL of a server that has the key `k`.
 */
const table: Readonly<Record<string, Row>> = {
  up: { words: '--nodes 1 --no-console --no-resp --data FILE', writes: 'file', failing: '--data FILE/absent' },
  console: { prints: /Console: http/, failing: '--port 0' },
  restart: { before: ['set k NAME'], prints: /Restarted 1 node/, proof: ['get k', /^NAME$/] },
  wait: { words: '1', prints: /is ready/ },
  ping: { prints: /PONG/ },
  members: { prints: /alive/ },
  doctor: { prints: /problem/ },
  stats: { prints: /total/ },
  top: { words: '--every 100ms --times 2', prints: /total/ },
  ring: { prints: /node-1/ },
  owner: { words: 'k', prints: /\S/ },
  fill: { words: '50 --cache NAME', proof: ['count --cache NAME', /^50\n/] },
  get: { words: 'k', before: ['set k v'], prints: /^v$/ },
  set: { words: 'k NAME', proof: ['get k', /^NAME$/] },
  del: { words: 'k', before: ['set k v'], proof: isAbsent },
  incr: { words: 'NAME', proof: ['get NAME', /^1$/] },
  ttl: { words: 'k', before: ['set k v'], prints: /none/ },
  touch: { words: 'k --ttl 2h', before: ['set k v'], proof: ['ttl k', /^\dh/] },
  slowlog: { prints: /No slow commands|WAITED FOR/ },
  clients: { prints: /connections?: / },
  caches: { before: ['set k v'], prints: /default/ },
  misses: { before: ['set k v', 'get k'], prints: /default/ },
  keys: { before: ['fill 50'], prints: /key:50\n/ },
  count: { words: '--cache NAME', before: ['fill 5 --cache NAME'], prints: /^5\n/ },
  clear: { before: ['set k v'], proof: isAbsent },
  invalidate: { words: 'tag', before: ['set k v --tag tag'], proof: isAbsent },
  backup: { words: 'FILE', before: ['set k NAME'], proof: ['restore FILE --overwrite', /Restored [1-9]/] },
  restore: { words: 'FILE', before: ['set k NAME', 'backup FILE', 'del k'], proof: ['get k', /^NAME$/] },
  dump: { before: ['fill 50'], prints: /"key:50"/ },
  import: { words: 'REDIS --cache NAME', prints: /Imported 1 of 1/, proof: ['get k --cache NAME', /^NAME$/] },
  export: { words: 'REDIS --cache NAME', before: ['set other v --cache NAME'], prints: /Exported 1 of 1/ },
  publish: { words: 'NAME m', prints: /receiver/ },
  subscribe: { words: 'NAME --count 1', prints: /^m\n$/ },
  token: { words: 'shop read --file FILE', prints: /^rh_/, writes: 'file', failing: 'shop fly', needsStdout: true },
  certs: { words: 'FILE', writes: 'file/localhost.pem', failing: '/dev/null/tls' },
  // These rows come last, because they change the fleet, and need the nodes that `add` starts.
  add: { words: '--name NAME', proof: ['members', /NAME +alive/] },
  kill: { words: '1', before: ['start 1'], proof: ['members', /node-1 +dead/] },
  forget: { words: 'node-1', before: ['start 1', 'kill 1'], proof: ['members', /2 alive, 1 written off/] },
  stop: { words: '1', before: ['start 1'], proof: ['members', /node-1 +left/] },
  start: { words: '1', before: ['stop 1'], proof: ['members', /node-1 +alive/] },
}

export const tableCommands = Object.keys(table)

/** Returns the commands that `ringhold --help` lists. */
export async function programCommands(): Promise<string[]> {
  const { stdout } = await called(['--help'], {})
  const groups = stdout.slice(stdout.indexOf('\nOptions:'), stdout.indexOf('\nExit codes:'))
  return [...groups.matchAll(/^ {2}([a-z][\w-]*)/gm)]
    .map(([, name]) => name as string)
    .filter((name) => name !== 'help')
}

/** Checks that a command does its work although a stream is closed, and prints no error about it. */
export async function checkClosed(t: Test, fleet: FleetUnderTest, command: string, closed: Stream): Promise<void> {
  const { words, before = [], prints, proof, writes, needsStdout } = table[command] as Row
  const scene = new Scene(t, `${command}-${closed}`)
  for (const line of before) await fleet.call(scene.words(`${line} --timeout 2m`))
  if (command === 'up') scene.writeBackup()
  const run = await scene.start(command, `${words ?? ''} --timeout 2m`, command === 'up' ? undefined : fleet.folder)
  run.child[closed]?.destroy()
  if (command === 'up' || command === 'console') {
    await until(() => scene.isServing(command), `${command} serves`)
    run.child.kill('SIGINT')
  }
  if (command === 'subscribe') {
    const publish = () => fleet.call(scene.words('publish NAME m --timeout 2m'))
    await until(async () => (await publish()) && run.child.exitCode !== null, 'subscribe has received a message')
  }
  const { code, stdout, stderr } = await run.ended
  const title = `${command} with ${closed} closed`
  if (needsStdout && closed === 'stdout') {
    t.match({ code, stderr }, { code: 1, stderr: /could not print/ }, title)
    return
  }
  // `doctor` finds a problem if the machine is short of CPU.
  t.ok(code === 0 || (command === 'doctor' && code === 4), title, { code, stdout, stderr })
  t.notMatch(stderr, /EPIPE|ringhold: /)
  if (prints && closed === 'stderr') t.match(stdout, prints)
  if (writes) t.ok(existsSync(join(scene.folder, writes)), `${writes} exists`)
  if (proof) {
    const shown = await fleet.call(scene.words(`${proof[0]} --timeout 2m`))
    t.match(shown.stdout + shown.stderr, new RegExp(proof[1].source.replace('NAME', scene.name)))
  }
}

/** Checks that a command which cannot do its work fails although a stream is closed. */
export async function checkFailsClosed(t: Test, command: string, closed: Stream): Promise<void> {
  const { words = '', failing = words } = table[command] as Row
  const scene = new Scene(t, command)
  const [port] = await freePorts(1)
  if (command === 'restore') scene.writeBackup()
  const run = await scene.start(command, `${failing} ${seedsOption(command, `127.0.0.1:${port}`)} --timeout 100ms`)
  run.child[closed]?.destroy()
  const { code } = await run.ended
  t.ok([1, 2, 4].includes(code), `a failing ${command} with ${closed} closed`, { code })
}

/**
 * Checks that a signal ends a command in the middle of its work. Only the commands that run until they are stopped exit
 * with 0. The others wait for a node, a supervisor, a file or an `openssl` that never responds.
 */
export async function checkSignal(t: Test, command: string, signal: Signal, isProcess1 = false): Promise<void> {
  const scene = new Scene(t, command)
  const { seed, isWaiting } = await scene.stall(command)
  const words = `${table[command]?.words ?? ''} ${seedsOption(command, seed)} --timeout 1h`
  const run = await scene.start(command, words, undefined, isProcess1 ? asProcess1 : [])
  const isEndless = command === 'up' || command === 'console'
  await until(() => (isEndless ? /Press Ctrl-C/.test(run.output.stdout) : isWaiting()), `${command} is at work`)
  const { pid } = run.child
  const target = Number(isProcess1 ? readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8') : pid)
  process.kill(target, signal)
  // `restart` finishes its current step unless it gets a second signal. One that comes too soon counts as a duplicate.
  if (command === 'restart') {
    await until(() => /again to exit/.test(run.output.stderr), 'restart has noticed the signal')
    await until(() => run.child.exitCode !== null || !process.kill(target, 'SIGINT'), 'restart has exited')
  }
  const { code, stderr } = await run.ended
  const expected = isEndless
    ? 0
    : ({ top: 0, subscribe: 0, backup: 1, restart: 4 }[command] ?? 128 + constants.signals[signal])
  t.equal(code, expected, `${command} with ${signal}${isProcess1 ? ' as process 1' : ''}`, { stderr })
  const files = readdirSync(scene.folder).filter((name) => name.startsWith('file'))
  if (command === 'up') t.strictSame(files, ['file'], 'up has saved its entries')
  if (command === 'backup') t.strictSame(files, [], 'backup leaves no file')
}

/** Returns the option that names a node. `restart` takes none, because it manages only the local fleet. */
function seedsOption(command: string, seed: string): string {
  return command === 'restart' ? '' : `--seeds ${seed}`
}

/** The working directory and the ports of one run. */
class Scene {
  readonly name: string
  readonly folder: string
  readonly #t: Test
  readonly #env: NodeJS.ProcessEnv
  #port = 0

  constructor(t: Test, name: string) {
    this.#t = t
    this.name = name
    this.folder = stateFolder(t)
    this.#env = { ...process.env, RINGHOLD_STATE_DIR: this.folder }
  }

  words(line: string): string[] {
    const words = line.split(' ').filter((word) => word !== '')
    return words.map((word) => word.replace('NAME', this.name).replace('FILE', join(this.folder, 'file')))
  }

  async start(command: string, line: string, state = this.folder, wrapper: readonly string[] = []) {
    // Ports stay reserved until the process exits, and there are too few for every run of the table.
    const { port, peerPort } = command === 'up' || command === 'console' ? await fleetPorts() : { port: 0, peerPort: 0 }
    this.#port = port
    const ports = { up: `--port ${port} --peer-port ${peerPort}`, console: `--port ${port}` }[command] ?? ''
    const given = line.includes('REDIS') ? line.replace('REDIS', await this.#startRedis()) : line
    const [program = '', ...words] = [...wrapper, ...cli, ...this.words(`${command} ${ports} ${given}`)]
    const child = spawn(program, words, { env: { ...this.#env, RINGHOLD_STATE_DIR: state } })
    this.#t.teardown(() => child.kill('SIGKILL'))
    return watched(child)
  }

  async #startRedis(): Promise<string> {
    const { port, url } = await startServer(this.#t)
    await (await connectTo(this.#t, port)).send('SET', 'k', this.name)
    return url
  }

  writeBackup(): void {
    const writer = new BackupWriter(join(this.folder, 'file'))
    writer.begin({ createdAt: new Date().toISOString(), fleet: 'ringhold' })
    writer.commit()
    writer.close()
  }

  /** Returns whether `up` or `console` has started, without relying on its output. */
  async isServing(command: string): Promise<boolean> {
    if (command === 'up') return existsSync(join(this.folder, 'file.restored'))
    return (await fetch(`http://127.0.0.1:${this.#port}/`)).ok
  }

  /** Sets up what the command is going to wait for. */
  async stall(command: string): Promise<{ seed: string; isWaiting: () => boolean }> {
    const sockets: Socket[] = []
    const silent = () => createServer((socket) => sockets.push(socket.on('error', () => undefined)))
    const node = silent().listen(0, '127.0.0.1')
    const servers = [node]
    await once(node, 'listening')
    if (['add', 'kill', 'restart', 'start', 'stop'].includes(command))
      servers.push(silent().listen(new StateFolder(this.#env).socketPath))
    this.#t.teardown(() => {
      for (const socket of sockets) socket.destroy()
      for (const server of servers) server.close()
    })
    const seed = `127.0.0.1:${(node.address() as AddressInfo).port}`
    if (command === 'restore') this.writeBackup()
    if (command === 'token') return { seed, isWaiting: this.#stallPipe('file') }
    if (command !== 'certs') return { seed, isWaiting: () => sockets.length > 0 }
    writeFileSync(join(this.folder, 'openssl'), `#!/bin/sh\nexec cat '${this.folder}/pipe'\n`, { mode: 0o700 })
    this.#env.PATH = `${this.folder}:${process.env.PATH}`
    return { seed, isWaiting: this.#stallPipe('pipe') }
  }

  /** Creates a named pipe that stays empty. The returned function throws until a process reads from the pipe. */
  #stallPipe(name: string): () => boolean {
    const path = join(this.folder, name)
    execFileSync('mkfifo', [path])
    return () => {
      const descriptor = openSync(path, modes.O_WRONLY | modes.O_NONBLOCK)
      this.#t.teardown(() => closeSync(descriptor))
      return true
    }
  }
}

/** Collects a process's output. Its exit code is the one that a shell reports. */
export function watched(child: ChildProcess) {
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name]?.on('data', (chunk) => {
      output[name] += chunk
    })
  const ended = once(child, 'close').then(([code, signal]) => ({
    code: (code ?? 128 + constants.signals[signal as Signal]) as number,
    ...output,
  }))
  return { child, output, ended }
}
