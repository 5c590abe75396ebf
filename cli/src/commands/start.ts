/**
 * `ringhold start` restarts a local node, and `ringhold add` starts a new one. Both wait until it is ready and all
 * nodes report it as alive.
 */
import { bytesOf } from '@ringhold/cache-node/internal/settings'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import { type Context, fillTimeoutMs, type Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { areReady, convergedViews, waitUntil } from '../fleet/convergence.ts'
import { fetchStats } from '../fleet/node-api.ts'
import { askSupervisor } from '../local-fleet/control-client.ts'
import { ignoredVariableWarnings } from '../local-fleet/ignored-variables.ts'
import { nodeFailure, type SettingsChange } from '../local-fleet/node-process.ts'
import type { Change } from '../local-fleet/supervised-node.ts'
import { bytesText, plural, secondsText } from '../output/format.ts'
import type { Report } from '../output/report.ts'

export function addStart(program: Command, shell: Shell): void {
  program
    .command('start')
    .summary('restart or resume a local node')
    .description(
      'Restarts a stopped node of the local fleet, or resumes a frozen one, then waits up to --timeout (default: 5m) until it is ready and all nodes report it as alive. If RINGHOLD_MEMORY is set, a stopped node starts with that size.',
    )
    .argument('<node>', 'node name, or its number (2 means node-2)')
    .addHelpText('before', examples('ringhold start node-2'))
    .action((node: string, _options, command: Command) =>
      shell.run(command, (context) =>
        bringUp(context, (settings) => askSupervisor(context.stateFolder, { action: 'start', node, settings })),
      ),
    )
}

export function addAdd(program: Command, shell: Shell): void {
  program
    .command('add')
    .summary('add a node to the local fleet')
    .description(
      'Starts an additional node on the next free ports, then waits up to --timeout (default: 5m) until it is ready and all nodes report it as alive. If RINGHOLD_MEMORY is set, the node gets that size.',
    )
    .option('--name <name>', 'node name (default: the next node-N)')
    .addHelpText('before', examples('ringhold add', 'ringhold add --name big-one'))
    .action(({ name }: { name?: string }, command: Command) =>
      shell.run(command, (context) =>
        bringUp(context, (settings) =>
          askSupervisor(context.stateFolder, { action: 'add', settings, ...(name !== undefined && { name }) }),
        ),
      ),
    )
}

/** Starts a node and waits until all running nodes agree on a ring that includes it. Exits with code 4 on timeout. */
export async function bringUp(
  context: Context,
  start: (settings: SettingsChange | undefined) => Promise<Change>,
): Promise<Report> {
  const startedAt = performance.now()
  const memory = context.env.RINGHOLD_MEMORY
  const warnings = await ignoredVariableWarnings(context.stateFolder, context.env, ['RINGHOLD_MEMORY'])
  const { node, changed } = await start(memory ? { memory } : undefined)
  const seenBy = await waitUntil(() => convergedNodeCount(context, node.name), {
    deadlineMs: context.explicitTimeoutMs ?? fillTimeoutMs,
  })
  const ms = Math.round(performance.now() - startedAt)
  // Read the node's record again. If its RESP port was in use, the node has been restarted with another port and
  // process ID.
  const current = context.stateFolder.read()?.nodes.find(({ name }) => name === node.name)
  const { name, url, pid, respPort } = current ?? node
  const document = { node: name, url, respPort, pid, changed, settled: seenBy !== undefined, nodes: seenBy, ms }
  if (seenBy === undefined) {
    const note = `Started ${name} at ${url}, but it was still not ready, or some nodes did not report it as alive, after ${secondsText(ms)}. See ${node.log}`
    return { document, note, exitCode: exitCodes.degraded }
  }
  const request = { timeoutMs: context.requestTimeoutMs, token: context.localToken }
  const memoryBytesMax = memory ? (await fetchStats({ url }, request)).memoryBytesMax : undefined
  const size = memoryBytesMax === undefined ? '' : ` with ${bytesText(memoryBytesMax)}`
  if (memory && memoryBytesMax !== bytesOf(memory))
    warnings.push(
      `RINGHOLD_MEMORY was ignored, because ${name} was not stopped; to resize all nodes, run: ringhold restart --memory ${memory}`,
    )
  const notes = [
    ...(changed ? [] : [`${name} is already running at ${url}${size}.`]),
    ...(respPort === node.respPort
      ? []
      : [`Port ${node.respPort} is in use, so ${name} speaks the Redis protocol on port ${respPort}.`]),
    ...warnings.map((warning) => `warning: ${warning}`),
  ]
  return {
    document: { ...document, memoryBytesMax, ...(warnings.length > 0 && { warnings }) },
    ...(changed && {
      text: `Started ${name} at ${url}${size}; ${plural(seenBy, 'node')} reported it as alive, and it was ready after ${secondsText(ms)}.`,
    }),
    ...(notes.length > 0 && { note: notes.join('\n') }),
  }
}

/**
 * Returns the number of running nodes if their views have converged and the named node is ready, otherwise undefined.
 * Throws if the named node failed to start.
 */
async function convergedNodeCount(context: Context, name: string): Promise<number | undefined> {
  const nodes = await askSupervisor(context.stateFolder, { action: 'status' })
  const failed = nodes.find((node) => node.name === name && node.phase === 'failed')
  if (failed) throw nodeFailure(failed)
  const running = nodes.filter(({ phase }) => phase === 'running' || phase === 'waiting')
  const views = await convergedViews(running, context.localToken)
  const started = running.filter((node) => node.name === name)
  return views !== undefined && (await areReady(started, context.localToken)) ? views.length : undefined
}
