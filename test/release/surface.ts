/**
 * Collects the public API of a built checkout into one JSON document. `scripts/released-surface.js` records it for a
 * release, and released.test.ts compares the current build with the previous version's record.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { CommandLine } from './command-line.ts'
import { fieldsOf } from './fields.ts'
import { type Entry, importsOf } from './imports.ts'
import { type Metric, metricsOf, redisCommandsOf, routesOf } from './interfaces.ts'
import { type Answer, answersOf } from './requests.ts'
import { RunningFleet, type UpEvent } from './running-fleet.ts'

export interface Surface {
  readonly imports: Readonly<Record<string, Entry>>
  readonly errors: Readonly<Record<string, { status: number | null; retryable: boolean; executed: string }>>
  /** The node's environment variables with their defaults. A default of null depends on the machine. */
  readonly variables: Readonly<Record<string, unknown>>
  /** The `ringhold` commands with their arguments and options. */
  readonly commands: Readonly<Record<string, readonly string[]>>
  /** The fields of each command's `--json` output. */
  readonly documents: Readonly<Record<string, readonly string[]>>
  readonly answers: Readonly<Record<string, Answer>>
  /** The HTTP routes with their parameters. */
  readonly routes: Readonly<Record<string, readonly string[]>>
  readonly redisCommands: readonly string[]
  readonly metrics: Readonly<Record<string, Metric>>
}

/**
 * Returns the public API of a checkout, which must be installed and built. It starts a temporary fleet from that
 * checkout.
 */
export async function surfaceOf(root: string): Promise<Surface> {
  const still = {
    imports: await importsOf(root),
    errors: await errorsOf(root),
    variables: await variablesOf(root),
  }
  const fleet = await RunningFleet.start(join(root, 'cli/bin/ringhold.js'))
  try {
    const line = await CommandLine.of(root, fleet.env)
    const { nodes: [node] = [] } = await fleet.until('ready')
    if (node?.respPort === undefined) throw new Error('the ready event lists no node with a Redis port')
    const commands = await line.flags()
    const answers = await answersOf(node.url)
    const routes = await routesOf(node.url)
    const redisCommands = await redisCommandsOf(node.respPort)
    const outputs = await documentsOf(line)
    // A node omits the metrics of caches until it has entries, so read them after the commands have stored some.
    const metrics = await metricsOf(node.url)
    const documents = { ...outputs, ...(await eventsOf(fleet, node.pid)) }
    return { ...still, commands, documents, answers, routes, redisCommands, metrics }
  } finally {
    await fleet.stop()
  }
}

async function errorsOf(root: string): Promise<Surface['errors']> {
  const { errorTable } = (await importFrom(root, 'sdk/dist/protocol/index.js')) as {
    readonly errorTable: Readonly<Record<string, { status?: number; retryable: boolean; executed: string }>>
  }
  const rows = Object.entries(errorTable).map(
    ([code, { status = null, retryable, executed }]) => [code, { status, retryable, executed }] as const,
  )
  return Object.fromEntries(rows)
}

async function variablesOf(root: string): Promise<Surface['variables']> {
  const { variables } = (await importFrom(root, 'services/cache-node/dist/config/config.js')) as {
    readonly variables: { readonly properties: Readonly<Record<string, { default?: unknown }>> }
  }
  return Object.fromEntries(Object.entries(variables.properties).map(([name, field]) => [name, field.default ?? null]))
}

function importFrom(root: string, path: string): Promise<unknown> {
  return import(pathToFileURL(join(root, path)).href)
}

/** The order matters, because each command depends on the state left by the previous ones. */
const commandLines = [
  'members',
  'fill 20',
  'stats',
  'ring',
  'owner greeting',
  'set greeting hello --ttl-ms 600000',
  'get greeting',
  'get nothing',
  'ttl greeting',
  'touch greeting --ttl-ms 600000',
  'del greeting',
  'incr visits',
  'caches',
  'count',
  'invalidate users',
  'add',
  'kill node-4',
  'start node-4',
  'stop node-4',
]

async function documentsOf(line: CommandLine): Promise<Record<string, readonly string[]>> {
  const documents: Record<string, readonly string[]> = {}
  for (const words of commandLines) {
    documents[words] = fieldsOf(JSON.parse(await line.run(...words.split(' '), '--json')))
  }
  return documents
}

/** Kills a node, waits for its restart, and returns the fields of each event that `up --json` has printed. */
async function eventsOf(fleet: RunningFleet, pid: number): Promise<Record<string, readonly string[]>> {
  process.kill(pid, 'SIGKILL')
  await fleet.until('restarted')
  return Object.fromEntries(fleet.events.map((event: UpEvent) => [`up: ${event.event}`, fieldsOf(event)]))
}
