/** Runs `kubectl` commands for tests in a temporary namespace of the current cluster. */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { statusWithoutSecret } from '../node/peers/without-secret.ts'

/** The timeouts allow for image pulls, graceful shutdowns, and the kubelet's delay in updating a mounted Secret. */
export const changeWithin = '--timeout=300s'
export const waitOptions = { withinMs: 300_000, everyMs: 1_000 }

export class Namespace {
  readonly name: string

  constructor(name: string) {
    this.name = name
  }

  /** Creates the namespace, which admits only pods that meet the restricted Pod Security Standard. */
  async create(): Promise<void> {
    await run(['create', 'namespace', this.name])
    await run(['label', 'namespace', this.name, 'pod-security.kubernetes.io/enforce=restricted'])
  }

  /** Deletes the namespace without waiting for the deletion to finish. */
  delete(): Promise<string> {
    return run(['delete', 'namespace', this.name, '--wait=false'])
  }

  /** Runs a kubectl command in this namespace and returns its stdout. */
  run(...args: string[]): Promise<string> {
    return this.pipe('', ...args)
  }

  /** Works like `run`, and writes `input` to the command's stdin. */
  pipe(input: string, ...args: string[]): Promise<string> {
    return run(['--namespace', this.name, ...args], input)
  }

  /**
   * Creates Kubernetes objects. It avoids `kubectl apply`, which stores a copy in an annotation that is too small for
   * large objects.
   */
  make(objects: string): Promise<string> {
    return this.pipe(objects, 'create', '--filename', '-')
  }

  /** Forwards a free local port to a port of a resource until `signal` aborts, and returns the local URL. */
  async forward(resource: string, port: number, signal: AbortSignal): Promise<string> {
    const args = ['--namespace', this.name, 'port-forward', '--address=127.0.0.1', resource, `:${port}`]
    const child = spawn('kubectl', args, { signal })
    const problem = text(child.stderr)
    return await new Promise((resolve, reject) => {
      createInterface({ input: child.stdout }).on('line', (line) => {
        const address = /127\.0\.0\.1:\d+/.exec(line)?.[0]
        if (address !== undefined) resolve(`http://${address}`)
      })
      child.on('error', reject).on('close', async () => reject(new Error(`kubectl port-forward: ${await problem}`)))
    })
  }

  /** Returns the statuses with which a node answers a client without an access token, and a peer without the secret. */
  async statusesWithoutCredentials(pod: string): Promise<{ client: number; peer: number | undefined }> {
    const forwarding = new AbortController()
    const urlOf = (port: number) => this.forward(`pod/${pod}`, port, forwarding.signal)
    try {
      const { status } = await fetch(`${await urlOf(7001)}/v1/caches/default/keys/greeting`)
      return { client: status, peer: await statusWithoutSecret(await urlOf(7101)) }
    } finally {
      forwarding.abort()
    }
  }
}

/** Runs kubectl and resolves with its stdout. Rejects with its stderr if it fails. */
async function run(args: readonly string[], input = ''): Promise<string> {
  const child = spawn('kubectl', args, { stdio: 'pipe' })
  child.stdin.on('error', () => undefined).end(input)
  const ended = new Promise<number | null>((resolve, reject) => child.on('error', reject).on('close', resolve))
  const [out, problem, code] = await Promise.all([text(child.stdout), text(child.stderr), ended])
  if (code !== 0) throw new Error(`kubectl ${args.join(' ').slice(0, 200)}: ${problem.trim()}`)
  return out.trim()
}
