/** Entry point of the `ringhold` command: runs the command line and sets the process exit code. */
import '@ringhold/cache-node/internal/require-node'
import { exitOnUnhandledStopSignals } from './local-fleet/stop-signals.ts'

// Install the signal handlers before the other modules load. As process 1 of a container, the CLI would lose any signal
// that arrives while it has no handler.
if (process.pid === 1) exitOnUnhandledStopSignals()

// These warnings of the SDK address a programmer. The commands have their own, which name their flags, and `members`
// and `doctor` report the addresses that cannot be reached.
const replacedWarnings: unknown[] = ['RINGHOLD_PREFIX_PATTERN', 'RINGHOLD_LIKELY_MISTAKE', 'RINGHOLD_FORWARDED']
const printers = process.listeners('warning')
process.removeAllListeners('warning').on('warning', (warning: NodeJS.ErrnoException) => {
  if (!replacedWarnings.includes(warning.code)) for (const print of printers) print(warning)
})

const { processTerminal } = await import('./output/process-terminal.ts')
const { run } = await import('./program.ts')

const exitCode = await run(process.argv.slice(2), processTerminal(), process.env)
// A failed write to stdout may have set the exit code already, and success must not replace it.
if (exitCode !== 0) process.exitCode = exitCode
