/**
 * `ringhold start` restarts a local node, and `ringhold add` starts a new one. Both wait until all nodes report it as
 * alive.
 */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { convergedViews, waitUntil } from '../fleet/convergence.ts'
import { askSupervisor } from '../local-fleet/control-client.ts'
import { nodeFailure } from '../local-fleet/node-process.ts'
import type { Change } from '../local-fleet/supervised-node.ts'
import { plural, secondsText } from '../output/format.ts'
import type { Report } from '../output/report.ts'

export function addStart(program: Command, shell: Shell): void {
  program
    .command('start')
    .summary('restart or resume a local node')
    .description(
      'Restarts a stopped node of the local fleet, or resumes a frozen one, then waits until all nodes report it as alive.',
    )
    .argument('<node>', 'node name, or its number (2 means node-2)')
    .addHelpText('before', examples('ringhold start node-2'))
    .action((node: string, _options, command: Command) =>
      shell.run(command, (context) =>
        bringUp(context, () => askSupervisor(context.stateFolder, { action: 'start', node })),
      ),
    )
}

export function addAdd(program: Command, shell: Shell): void {
  program
    .command('add')
    .summary('add a node to the local fleet')
    .description('Starts an additional node on the next free ports, then waits until all nodes report it as alive.')
    .option('--name <name>', 'node name (default: the next node-N)')
    .addHelpText('before', examples('ringhold add', 'ringhold add --name big-one'))
    .action(({ name }: { name?: string }, command: Command) =>
      shell.run(command, (context) =>
        bringUp(context, () =>
          askSupervisor(context.stateFolder, name === undefined ? { action: 'add' } : { action: 'add', name }),
        ),
      ),
    )
}

/** Starts a node and waits until all running nodes agree on a ring that includes it. Exits with code 4 on timeout. */
export async function bringUp(context: Context, start: () => Promise<Change>): Promise<Report> {
  const startedAt = performance.now()
  const { node, changed } = await start()
  const seenBy = await waitUntil(() => convergedNodeCount(context, node.name), {
    deadlineMs: context.convergenceTimeoutMs,
  })
  const ms = Math.round(performance.now() - startedAt)
  // Read the node's record again. If its RESP port was in use, the node has been restarted with another port and
  // process ID.
  const current = context.stateFolder.read()?.nodes.find(({ name }) => name === node.name)
  const { name, url, pid, respPort } = current ?? node
  const document = { node: name, url, respPort, pid, changed, settled: seenBy !== undefined, nodes: seenBy, ms }
  if (seenBy === undefined) {
    const note = `Started ${name} at ${url}, but some nodes still did not report it as alive after ${secondsText(ms)}. See ${node.log}`
    return { document, note, exitCode: exitCodes.degraded }
  }
  if (!changed) return { document, note: `${name} is already running at ${url}.` }
  const text = `Started ${name} at ${url}; ${plural(seenBy, 'node')} reported it as alive after ${secondsText(ms)}.`
  if (respPort === undefined || respPort === node.respPort) return { document, text }
  return {
    document,
    text,
    note: `Port ${node.respPort} is in use, so ${name} speaks the Redis protocol on port ${respPort}.`,
  }
}

/**
 * Returns the number of running nodes if their views have converged, otherwise undefined. Throws if the named node
 * failed to start.
 */
async function convergedNodeCount(context: Context, name: string): Promise<number | undefined> {
  const nodes = await askSupervisor(context.stateFolder, { action: 'status' })
  const failed = nodes.find((node) => node.name === name && node.phase === 'failed')
  if (failed) throw nodeFailure(failed)
  const running = nodes.filter(({ phase }) => phase === 'running' || phase === 'waiting')
  return (await convergedViews(running, context.localToken))?.length
}
