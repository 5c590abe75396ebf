/** `ringhold restart` restarts the nodes of the local fleet one at a time, optionally with other settings. */
import { resolve } from 'node:path'
import { unquoted } from '@ringhold/cache-node/internal/settings'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import { type Context, fillTimeoutMs, requestTimeoutMs, type Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { ignoredVariableWarnings } from '../local-fleet/ignored-variables.ts'
import type { SettingsChange } from '../local-fleet/node-process.ts'
import { type RestartResult, RollingRestart } from '../local-fleet/rolling-restart.ts'
import { StopSignals } from '../local-fleet/stop-signals.ts'
import { bytesText, countText, plural, secondsText } from '../output/format.ts'
import type { Report } from '../output/report.ts'

interface RestartOptions {
  readonly memory?: string
  readonly caches?: string
  readonly allowEviction?: boolean
}

export function addRestart(program: Command, shell: Shell): void {
  program
    .command('restart')
    .summary('restart the local nodes one at a time, for example with more memory')
    .description(
      'Restarts the running nodes of the local fleet one at a time, and keeps their entries. It first checks that a node could start and join with the settings, and waits after each node until the fleet is fully replicated. It skips stopped nodes, and neither begins nor continues while a node has failed. If the other nodes cannot hold the entries of a stopped node, it adds a temporary one. Exits with code 4 if a wait exceeds --timeout (default: 5m), or after Ctrl-C, which lets the current node finish.',
    )
    .option(
      '--memory <size>',
      'new memory for entries on each node, such as 512mb (default: $RINGHOLD_MEMORY, or unchanged)',
    )
    .option('--caches <file>', 'new file or JSON of per-cache settings (default: $RINGHOLD_CACHES, or unchanged)')
    .option('--allow-eviction', 'accept a memory size that is smaller than what a node holds')
    .addHelpText('before', examples('ringhold restart --memory 512mb', 'ringhold restart --caches caches.json'))
    .action((options: RestartOptions, command: Command) => {
      const { seeds, nodes } = command.optsWithGlobals()
      if ((seeds ?? nodes) !== undefined)
        command.error(
          'restart manages only the local fleet, so it takes no addresses; for other fleets, see docs/changing-settings.md',
        )
      return shell.run(command, (context) => restartFleet(context, options))
    })
}

async function restartFleet(context: Context, options: RestartOptions): Promise<Report> {
  const { stateFolder: folder, env } = context
  const startedAt = performance.now()
  const onProgress = (message: string): void => {
    if (context.format === 'text') context.terminal.stderr.write(`${message}\n`)
  }
  const warnings = await ignoredVariableWarnings(folder, env, ['RINGHOLD_MEMORY', 'RINGHOLD_CACHES'])
  for (const warning of warnings) onProgress(`warning: ${warning}`)
  const stop = new StopSignals(() => process.exit(exitCodes.degraded))
  void stop.received().then(() => onProgress('Finishing the current step … (press Ctrl-C again to exit now)'))
  try {
    const result = await new RollingRestart({
      folder,
      requestOptions: { timeoutMs: requestTimeoutMs, token: context.localToken },
      settings: settingsOf(options, env),
      allowsEviction: options.allowEviction === true,
      stepMs: context.explicitTimeoutMs ?? fillTimeoutMs,
      signal: stop.signal,
      onProgress,
    }).run()
    const ms = Math.round(performance.now() - startedAt)
    return { document: { ...result, warnings, ms }, ...summaryOf(result, ms) }
  } finally {
    stop.dispose()
  }
}

function settingsOf(options: RestartOptions, env: NodeJS.ProcessEnv): SettingsChange {
  const memory = unquoted(options.memory ?? env.RINGHOLD_MEMORY ?? '')
  const caches = options.caches ?? env.RINGHOLD_CACHES
  return {
    ...(memory && { memory }),
    // The nodes run in the directory of `ringhold up`, which may be another one.
    ...(caches && { caches: /^\s*[{[]/.test(caches) ? caches : resolve(caches) }),
  }
}

function summaryOf(result: RestartResult, ms: number): Report {
  const { restarted, skipped, keysBefore, keysAfter, evictions, reason } = result
  const count = plural(restarted.length, 'node')
  if (reason !== undefined) {
    const note = `Stopped after ${count}, because ${reason}. Check the fleet with \`ringhold doctor\`, and run the command again.`
    return { note, exitCode: exitCodes.degraded }
  }
  const sizes = [...new Set(restarted.map(({ memoryBytesMax }) => bytesText(memoryBytesMax)))].join(' or ')
  const notes = [
    ...(evictions > 0
      ? [`The nodes evicted ${plural(evictions, 'entry', 'entries')} meanwhile, because their memory was full.`]
      : []),
    ...skipped.map((node) => `${node} is not running, and gets these settings with its next start.`),
  ]
  return {
    text: `Restarted ${count} with ${sizes} each in ${secondsText(ms)}. Keys: ${countText(keysBefore)} before, ${countText(keysAfter)} now.`,
    ...(notes.length > 0 && { note: notes.join('\n') }),
  }
}
