/** `ringhold up` runs a local fleet in the foreground until Ctrl-C. */
import { variableWarnings } from '@ringhold/cache-node/internal/settings'
import { ringOf, type Topology } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples, integerInRange } from '../arguments.ts'
import { DataFile } from '../backup/data-file.ts'
import { type Loaded, loadedText, problemLines } from '../backup/load.ts'
import { type Saved, savedText } from '../backup/save.ts'
import { firstPort } from '../console/console-server.ts'
import type { Context, Shell } from '../context.ts'
import { useTls } from '../fleet/http-client.ts'
import type { FleetAccess } from '../fleet/with-cache.ts'
import { tryRedis, tryThis } from '../local-fleet/example-commands.ts'
import { withSecurityDefaults } from '../local-fleet/fleet-security.ts'
import { unusedVariableWarnings } from '../local-fleet/ignored-variables.ts'
import { LocalFleet } from '../local-fleet/local-fleet.ts'
import { nodesMax } from '../local-fleet/node-plan.ts'
import { sharedVariables } from '../local-fleet/node-process.ts'
import { shellSyntax } from '../local-fleet/shell-syntax.ts'
import { SignalHold } from '../local-fleet/signal-hold.ts'
import type { NodeRecord } from '../local-fleet/state-folder.ts'
import { StopSignals } from '../local-fleet/stop-signals.ts'
import type { NodeEvent } from '../local-fleet/supervised-node.ts'
import { countText, plural, secondsText } from '../output/format.ts'
import { jsonLine, type Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { type Painter, statusCell } from '../output/terminal.ts'

interface UpOptions {
  readonly nodes: number
  readonly port: number
  readonly peerPort: number
  /** Whether the nodes speak the Redis protocol. False with `--no-resp`. */
  readonly resp: boolean
  readonly respPort: number
  readonly fleet?: string
  readonly memory?: string
  readonly logDir?: string
  readonly data?: string
  /** Whether to serve the web console. False with `--no-console`. */
  readonly console: boolean
  readonly consolePort: number
}

export function addUp(program: Command, shell: Shell): void {
  program
    .command('up')
    .summary('run a local fleet until Ctrl-C')
    .description(
      'Starts nodes on 127.0.0.1, waits until they are ready, and restarts any node that crashes. Ctrl-C stops all nodes gracefully, and a second Ctrl-C kills them. Other commands find this fleet through its state directory (RINGHOLD_STATE_DIR). The nodes inherit fleet-wide variables such as RINGHOLD_COPIES, RINGHOLD_CACHES, RINGHOLD_SECRET, RINGHOLD_TOKENS, RINGHOLD_TLS_CERT and RINGHOLD_LOG_LEVEL. With RINGHOLD_TOKENS, the command needs one of the access tokens, and generates a secret if none is set.',
    )
    .option('--nodes <count>', 'number of nodes', integerInRange(1, nodesMax), 5)
    .option(
      '--port <port>',
      'client port of the first node; the other nodes use the following ports',
      integerInRange(1, 65_535),
      7001,
    )
    .option(
      '--peer-port <port>',
      'peer port of the first node; the other nodes use the following ports',
      integerInRange(1, 65_535),
      7101,
    )
    .option(
      '--resp-port <port>',
      'Redis protocol (RESP) port of the first node; the other nodes use the following ports, or any free port if theirs is in use',
      integerInRange(1, 65_535),
      7201,
    )
    .option('--no-resp', 'do not listen for Redis clients')
    .option('--fleet <name>', 'fleet name (default: $RINGHOLD_FLEET, or ringhold)')
    .option(
      '--memory <size>',
      "memory for entries on each node, such as 64mb or 1.5GiB (default: $RINGHOLD_MEMORY, or the node's default)",
    )
    .option('--data <file>', 'backup file to restore at start, if it exists, and to write on Ctrl-C')
    .option('--log-dir <folder>', 'directory for the node logs (default: logs/ in the state directory)')
    .option(
      '--console-port <port>',
      'port of the web console; if it is in use, the next free port is used',
      integerInRange(1, 65_535),
      firstPort,
    )
    .option('--no-console', 'do not serve the web console')
    .addHelpText(
      'before',
      examples(
        'ringhold up',
        'ringhold up --data dev.jsonl.gz',
        'ringhold up --nodes 3 --port 9001 --peer-port 9101 --memory 64MiB',
      ),
    )
    .action((options: UpOptions, command: Command) => shell.run(command, (context) => runFleet(context, options)))
}

/** Starts a local fleet, prints its nodes, and returns after a stop signal has shut the fleet down. */
export async function runFleet(given: Context, options: UpOptions): Promise<Report> {
  const context = given.withEnv({ ...withSecurityDefaults(given.env), RINGHOLD_TOKEN: given.token })
  useTls(() => context.tls)
  const data = options.data === undefined ? undefined : await DataFile.open(context, options.data)
  try {
    return await superviseFleet(context, options, data)
  } finally {
    await data?.close()
  }
}

async function superviseFleet(context: Context, options: UpOptions, data: DataFile | undefined): Promise<Report> {
  const { nodes, port, peerPort, memory, logDir } = options
  const name = options.fleet ?? (context.env.RINGHOLD_FLEET || 'ringhold')
  const startedAt = performance.now()
  const show = showEvents(context)
  const settings = { fleet: name, memory, env: context.env }
  const hold = data && new SignalHold()
  const fleet = await LocalFleet.open(context.stateFolder, {
    nodes,
    range: { port, peerPort, respPort: options.resp ? options.respPort : undefined },
    settings,
    logDir,
    consolePort: options.console ? options.consolePort : undefined,
    hold,
    onEvent: show,
    warn: (text) => context.warn(text),
  })
  const killed = new AbortController()
  let isSaving = false
  const stop = new StopSignals((name) => {
    // While the backup is being saved, only a second Ctrl-C kills the nodes. Other signals can arrive twice by
    // accident, because a parent process such as npm forwards them.
    if (isSaving && name !== 'SIGINT') return
    killed.abort()
    fleet.killAll()
  })
  try {
    show({ event: 'starting', nodes, fleet: name })
    const inherited = Object.fromEntries(sharedVariables.map((name) => [name, context.env[name]]))
    const unused = unusedVariableWarnings(context.env, fleet.console !== undefined)
    for (const message of [...unused, ...variableWarnings(inherited)]) show({ event: 'warning', message })
    const waiting = { deadlineMs: context.convergenceTimeoutMs, signal: stop.signal }
    const views = await fleet.start(waiting)
    // Nodes that agree already serve. The restore does not wait for readiness, because it skips keys that clients have
    // written by then.
    const hasStarted =
      views && (data === undefined || (await restoreData(data, accessTo(fleet, context), stop.signal, show)))
    if (hasStarted) {
      // A stop does not wait for a probe in flight, so that the save begins before a repeated signal kills the nodes.
      const isReady = await Promise.race([fleet.waitForReadiness(waiting), stop.received()])
      if (!stop.signal.aborted) {
        if (!isReady)
          show({ event: 'warning', message: 'the fleet serves, but some nodes still fail their readiness probe' })
        showFleet(context, { fleet, views, startedAt })
      }
    }
    await stop.received()
    if (hasStarted && data) {
      hold?.keep()
      isSaving = true
      show({ event: 'saving', file: data.path })
      show({ event: 'saved', ...(await data.save(accessTo(fleet, context), killed.signal)) })
      isSaving = false
    }
    show({ event: 'stopping' })
  } finally {
    await fleet.close()
    stop.dispose()
  }
  return { document: { event: 'stopped' }, note: 'All nodes stopped.' }
}

/** Restores the data file. Returns false if Ctrl-C interrupted that; the file is then kept for the next start. */
async function restoreData(data: DataFile, fleet: FleetAccess, signal: AbortSignal, show: (event: UpEvent) => void) {
  try {
    const loaded = await data.restore(fleet, signal)
    show(loaded ? { event: 'restored', ...loaded } : { event: 'empty', file: data.path, unused: data.leftOver })
    return true
  } catch (error) {
    if (signal.aborted) return false
    throw error
  }
}

/**
 * Returns the settings for reaching the local fleet. They ignore seeds and address maps, which describe other fleets.
 */
function accessTo({ nodes }: LocalFleet, { requestTimeoutMs, token, tls }: Context): FleetAccess {
  return { seeds: nodes.map(({ url }) => url), requestOptions: { timeoutMs: requestTimeoutMs, token }, tls }
}

type UpEvent =
  | ({ readonly event: 'restored' } & Loaded)
  | { readonly event: 'empty'; readonly file: string; readonly unused: string | undefined }
  | { readonly event: 'saving'; readonly file: string }
  | ({ readonly event: 'saved' } & Saved)
  | NodeEvent
  | { readonly event: 'starting'; readonly nodes: number; readonly fleet: string }
  | { readonly event: 'warning'; readonly message: string }
  | { readonly event: 'stopping' }

/** Returns a function that prints fleet events: as messages on stderr, or with `--json` as JSON lines on stdout. */
function showEvents({ format, terminal }: Context): (event: UpEvent) => void {
  if (format === 'json') return (event) => terminal.stdout.write(jsonLine(event))
  return (event) => terminal.stderr.write(`${eventText(event)}\n`)
}

function eventText(event: UpEvent): string {
  switch (event.event) {
    case 'starting':
      return `Starting ${plural(event.nodes, 'node')} in fleet "${event.fleet}" …`
    case 'restored':
      return [loadedText(event), ...problemLines(event)].join('\n')
    case 'empty':
      return event.unused === undefined
        ? `${JSON.stringify(event.file)} does not exist yet, so the fleet starts empty.`
        : `The last run did not save its entries, so the fleet starts empty. The older entries that it started with are in ${JSON.stringify(event.unused)}.`
    case 'saving':
      return `Saving all caches to ${JSON.stringify(event.file)} … (press Ctrl-C again to stop without saving)`
    case 'saved':
      return [savedText(event), ...event.warnings.map((warning) => `warning: ${warning}`)].join('\n')
    case 'warning':
      return `warning: ${event.message}`
    case 'stopping':
      return 'Stopping all nodes … (press Ctrl-C again to kill them)'
    case 'died':
      return `${event.node} exited unexpectedly (${exitText(event.exit)}); restarting it in ${event.restartInMs} ms`
    case 'restarted':
      return `${event.node} restarted (pid ${event.pid})`
    case 'failed':
      return [
        `${event.node} exited (${exitText(event.exit)}) and will not be restarted because ${event.reason}. Last log lines:`,
        ...event.log.map((line) => `  ${line}`),
      ].join('\n')
  }
}

function exitText({ code, signal }: { code: number | undefined; signal: string | undefined }): string {
  return signal ?? `exit code ${code}`
}

function showFleet(context: Context, facts: { fleet: LocalFleet; views: Topology[]; startedAt: number }): void {
  const { fleet, views, startedAt } = facts
  const view = views[0] as Topology
  const ms = Math.round(performance.now() - startedAt)
  const { nodes, console } = fleet
  if (context.format === 'json') {
    context.terminal.stdout.write(
      jsonLine({ event: 'ready', fleet: view.fleet, ring: view.ring, ms, nodes, console: console?.urlWithKey }),
    )
    return
  }
  const logs = fleet.logPath('node-*')
  const redis = tryRedis(nodes, context.env)
  const commands = tryThis(nodes, context.env)
  // Insert the redis-cli example after the curl examples, because it reads the key that they write.
  if (redis !== undefined) commands.splice(commands.findLastIndex((line) => line.startsWith('curl')) + 1, 0, redis)
  const respPorts =
    redis === undefined ? '' : `Redis protocol: ports ${nodes.map((node) => node.respPort).join(', ')}\n`
  context.terminal.stdout.write(`
Fleet "${view.fleet}" is ready after ${secondsText(ms)}, with ${plural(nodes.length, 'node')} and ring checksum ${view.ring}.

${membersTable(nodes, view, context.paint)}

Try these commands in another ${shellSyntax().window}, from this directory:
${commands.map((line) => `  ${line}`).join('\n')}

${respPorts}${console ? `Console: ${console.urlWithKey}\n` : ''}Logs: ${logs}
Press Ctrl-C to stop all nodes.
`)
}

function membersTable(nodes: readonly NodeRecord[], view: Topology, paint: Painter): string {
  const tokens = ringOf(view).tokensOf()
  const columns = [
    { title: 'NODE' },
    { title: 'STATUS' },
    { title: 'CLIENT URL' },
    { title: 'PEER URL' },
    { title: 'PID', align: 'right' },
    { title: 'RING TOKENS', align: 'right' },
  ] as const
  const rows = nodes.map(({ name, url, peerUrl, pid, phase }) => [
    name,
    phase === 'running' ? statusCell(paint, 'alive') : phase,
    url,
    peerUrl,
    String(pid ?? ''),
    countText(tokens.get(name) ?? 0),
  ])
  return tableOf(columns, rows)
}
