/** Docker and Compose helpers that run docker-compose.yml under a separate project name for tests. */
import { execFile, spawnSync } from 'node:child_process'
import type { Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { isFree } from '#support/free-ports.ts'
import { until } from '#support/until.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))
const run = promisify(execFile)
const outputBytesMax = 16 * 1024 * 1024

/** The nodes' services, and their ports on the host for HTTP and for the Redis protocol. */
export const services = ['node-1', 'node-2', 'node-3', 'node-4', 'node-5']
export const ports = [7001, 7002, 7003, 7004, 7005]
export const respPorts = [7201, 7202, 7203, 7204, 7205]

/** Runs Compose commands for one project. */
export class Compose {
  readonly project: string
  /** The program and arguments that run Compose on this machine. */
  readonly command: readonly string[]

  /** Throws if Docker is not running or Compose is not installed. */
  constructor(project: string) {
    this.project = project
    this.command = findCompose()
  }

  /** Runs a Compose command and returns what it prints; rejects with its stderr when it fails. */
  async run(...args: string[]): Promise<string> {
    const [program, ...before] = [...this.command, '--project-name', this.project, ...args]
    return await output(program as string, before)
  }

  /** Returns the ID of a service's container, whether or not it is running. */
  async id(service: string): Promise<string> {
    const ids = await docker('ps', '--all', '--quiet', ...this.#filters(service))
    return ids.split('\n')[0] as string
  }

  /** The name of the network that the containers share. */
  get network(): string {
    return `${this.project}_default`
  }

  /** Returns the IP address of a service's container, or '' if it is not running. */
  async address(service: string): Promise<string> {
    return await addressOf(await this.id(service))
  }

  /** Returns a service's health status: starting, healthy or unhealthy. */
  async health(service: string): Promise<string> {
    return await docker('inspect', '--format', '{{.State.Health.Status}}', await this.id(service))
  }

  /** Waits until the health checks of all nodes and of the console pass. */
  async healthy(): Promise<void> {
    const areHealthy = async () => {
      const healths = await Promise.all([...services, 'console'].map((service) => this.health(service)))
      return healths.every((health) => health === 'healthy')
    }
    await until(areHealthy, 'all containers are healthy', { everyMs: 250 })
  }

  #filters(service: string): string[] {
    const labels = [`project=${this.project}`, `service=${service}`]
    return labels.flatMap((label) => ['--filter', `label=com.docker.compose.${label}`])
  }
}

/** Runs a `docker` command and returns its stdout. */
export async function docker(...args: string[]): Promise<string> {
  return await output('docker', args)
}

/** Returns a container's IP address in its only network, or '' if it is not running. */
export async function addressOf(container: string): Promise<string> {
  return await docker('inspect', '--format', '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}', container)
}

/** Rejects if a port that the nodes publish is in use on 127.0.0.1. */
export async function requireFreePorts(): Promise<void> {
  for (const port of [...ports, ...respPorts]) {
    if (!(await isFree(port)))
      throw new Error(`port ${port} is taken: stop what listens there (another fleet?) and run this again`)
  }
}

/** Sends inline Redis commands and then QUIT, and returns all replies. */
export function redisReplies(socket: Socket, ...commands: string[]): Promise<string> {
  socket.write([...commands, 'QUIT', ''].join('\r\n'))
  return text(socket)
}

async function output(program: string, args: readonly string[]): Promise<string> {
  const { stdout } = await run(program, args, { cwd: root, maxBuffer: outputBytesMax })
  return stdout.trim()
}

function findCompose(): readonly string[] {
  if (!succeeds('docker', 'info')) {
    throw new Error(
      'no container engine is running: start Docker, or run scripts/docker-engine.sh to install and start one',
    )
  }
  const found = [['docker', 'compose'], ['docker-compose']].find(([program, ...args]) => {
    return succeeds(program as string, ...args, 'version')
  })
  if (!found) throw new Error('neither `docker compose` nor `docker-compose` is installed')
  return found
}

function succeeds(program: string, ...args: string[]): boolean {
  return spawnSync(program, args, { stdio: 'ignore' }).status === 0
}
