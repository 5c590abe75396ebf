/**
 * The state directory of a local fleet. Commands use it to find the supervisor, and other users cannot access it.
 *
 *      ${RINGHOLD_STATE_DIR:-<tmp>/ringhold-<uid>}/      mode 0700, owned by the user
 *        control.sock                                    the supervisor's socket; exists while it runs
 *        fleet.json                                      the list of nodes, replaced atomically on every change
 *        token                                           the access token of `up`, if the fleet requires one
 *        restart.pid                                     the process ID of a running `ringhold restart`
 *        logs/node-1.log                                 stdout and stderr of each node; kept until the next `up`
 *
 * A killed supervisor leaves control.sock and fleet.json behind. The process ID in fleet.json shows that they are
 * stale.
 *
 * Node.js reports neither owners nor modes on Windows, where the temporary directory is private to its user. The
 * supervisor listens on a named pipe there. All users share the names of pipes, so it has a random one, in fleet.json.
 */
import { randomUUID } from 'node:crypto'
import { existsSync, lstatSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir, userInfo } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { TlsFiles } from '../fleet/tls.ts'
import { renamePatiently } from '../patient-rename.ts'

/** The longest Unix socket path that works on every system. macOS allows 104 bytes, including the terminating zero. */
const socketPathBytesMax = 103

/** The content of fleet.json, which describes the running local fleet. */
export interface FleetRecord {
  /** Process ID of the supervisor. */
  readonly supervisor: number
  /** The supervisor's named pipe. Undefined except on Windows. */
  readonly pipe?: string | undefined
  readonly fleet: string
  readonly nodes: readonly NodeRecord[]
  /** The TLS files needed to connect to the nodes. Undefined if the fleet has no certificate authority of its own. */
  readonly tls?: TlsFiles | undefined
}

/**
 * The state of a node process as the supervisor sees it. `waiting` means that it crashed and will be restarted.
 * `stopped` and `frozen` were requested by the user. `failed` means that the supervisor has given up restarting it.
 */
export type Phase = 'running' | 'waiting' | 'stopped' | 'frozen' | 'failed'

export interface NodeRecord {
  readonly name: string
  readonly url: string
  readonly peerUrl: string
  /** The port for Redis clients. Undefined if the Redis protocol is off. */
  readonly respPort?: number
  /** Path of the node's log file. */
  readonly log: string
  readonly phase: Phase
  /** The node's process ID. Undefined while it has no process. */
  readonly pid?: number
}

export class StateFolder {
  readonly path: string
  /** The address on which a supervisor in this process listens. */
  readonly socketPath: string
  readonly #isExplicit: boolean
  readonly #isWindows = process.platform === 'win32'

  constructor(env: NodeJS.ProcessEnv) {
    this.#isExplicit = Boolean(env.RINGHOLD_STATE_DIR)
    // Only Windows has no user IDs. `userInfo` would throw in a container whose user has no entry in /etc/passwd.
    this.path = env.RINGHOLD_STATE_DIR || join(tmpdir(), `ringhold-${process.geteuid?.() ?? userInfo().username}`)
    this.socketPath = this.#isWindows ? `\\\\.\\pipe\\ringhold-${randomUUID()}` : join(this.path, 'control.sock')
  }

  /** The address at which commands reach the supervisor, or undefined if there cannot be one. */
  get supervisorPath(): string | undefined {
    if (this.#isWindows) return this.read()?.pipe
    return this.#isTrusted() ? this.socketPath : undefined
  }

  get #recordPath(): string {
    return join(this.path, 'fleet.json')
  }

  get tokenPath(): string {
    return join(this.path, 'token')
  }

  get logDir(): string {
    return join(this.path, 'logs')
  }

  /**
   * Creates the state directory, and verifies its owner and permissions. The check is needed because another user could
   * have created the directory in the shared temporary directory.
   */
  create(): void {
    if (Buffer.byteLength(this.socketPath) > socketPathBytesMax) {
      throw unusable(
        `the path of the state directory ${this.path} is too long for a Unix socket; set RINGHOLD_STATE_DIR to a shorter path`,
      )
    }
    makeFolder(this.path, 'state directory', 'RINGHOLD_STATE_DIR')
    if (this.#isWindows) return
    const stat = lstatSync(this.path)
    if (!stat.isDirectory() || stat.uid !== process.geteuid?.()) {
      throw unusable(
        `the state directory ${this.path} is not a directory owned by the current user; choose another RINGHOLD_STATE_DIR`,
      )
    }
    if ((stat.mode & 0o077) !== 0) {
      throw unusable(`the state directory ${this.path} is accessible to other users; run: chmod 700 ${this.path}`)
    }
  }

  /** Returns the content of fleet.json, or undefined if the file is missing or its supervisor is no longer running. */
  read(): FleetRecord | undefined {
    const record = this.readStale()
    return record !== undefined && isAlive(record.supervisor) ? record : undefined
  }

  /** Returns the content of fleet.json, even if the supervisor that wrote it is no longer running. */
  readStale(): FleetRecord | undefined {
    if (!this.#isTrusted()) return undefined
    try {
      return JSON.parse(readFileSync(this.#recordPath, 'utf8')) as FleetRecord
    } catch {
      return undefined
    }
  }

  /** Replaces fleet.json atomically, so that readers see either the old or the new content. */
  write(record: FleetRecord): void {
    const draft = `${this.#recordPath}.new`
    const pipe = this.#isWindows ? this.socketPath : undefined
    writeFileSync(draft, `${JSON.stringify({ ...record, pipe }, undefined, 2)}\n`, { mode: 0o600 })
    renamePatiently(draft, this.#recordPath)
  }

  /** Stores the access token for commands in other terminals, so that it never has to be printed. */
  writeToken(token: string): void {
    writeFileSync(this.tokenPath, token, { mode: 0o600 })
  }

  /** Returns the access token with which the local fleet was started, or undefined if there is none. */
  readToken(): string | undefined {
    return this.#isTrusted() && existsSync(this.tokenPath) ? readFileSync(this.tokenPath, 'utf8') : undefined
  }

  /**
   * Takes the lock that keeps two rolling restarts from stopping two nodes at once, and returns a function that releases
   * it. Throws RINGHOLD_RING_UNSETTLED if a running process holds it.
   */
  lockRestart(): () => void {
    const path = join(this.path, 'restart.pid')
    const unlock = () => rmSync(path, { force: true })
    if (existsSync(path) && !isAlive(Number(readFileSync(path, 'utf8')))) unlock()
    try {
      writeFileSync(path, String(process.pid), { flag: 'wx', mode: 0o600 })
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cause
      throw new RingholdError('RINGHOLD_RING_UNSETTLED', {
        detail: `another \`ringhold restart\` is running; its process ID is in ${path}`,
      })
    }
    return unlock
  }

  /** Removes fleet.json, the access token and the control socket. The logs are kept for troubleshooting. */
  clear(): void {
    rmSync(this.tokenPath, { force: true })
    rmSync(this.#recordPath, { force: true })
    if (!this.#isWindows) rmSync(this.socketPath, { force: true })
  }

  /**
   * Returns whether the user has named the directory, or no other user can have written it. Any other directory counts
   * as absent, because commands send the access token to the addresses in it.
   */
  #isTrusted(): boolean {
    if (this.#isExplicit || this.#isWindows) return true
    try {
      const stat = lstatSync(this.path)
      return stat.isDirectory() && stat.uid === process.geteuid?.() && (stat.mode & 0o022) === 0
    } catch {
      return false
    }
  }
}

/**
 * Creates a private directory unless it exists. On failure, throws RINGHOLD_BAD_OPTION with `what` as the directory's
 * description, and `setting` as the way to choose another.
 */
export function makeFolder(path: string, what: string, setting: string): void {
  try {
    makeFolders(resolve(path))
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    throw unusable(`cannot create the ${what} ${path} (${code}); choose another with ${setting}`)
  }
}

/**
 * Creates a directory and its parents one at a time. The recursive `mkdir` of Node.js loops forever on file systems
 * such as /proc, where directories cannot be created.
 */
function makeFolders(path: string): void {
  if (isFolder(path)) return
  const parent = dirname(path)
  if (!existsSync(parent)) makeFolders(parent)
  try {
    mkdirSync(path, { mode: 0o700 })
  } catch (error) {
    // Another process may have created the directory in the meantime.
    if (!isFolder(path)) throw error
  }
}

function isFolder(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false
}

/** Returns true if a process with this ID exists. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

function unusable(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
