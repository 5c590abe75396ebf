/** Entry point of the `ringhold` command: runs the command line and sets the process exit code. */
import { exitOnUnhandledStopSignals } from './local-fleet/stop-signals.ts'

// Install the signal handlers before the other modules load. As process 1 of a container, the CLI would lose any signal
// that arrives while it has no handler.
if (process.pid === 1) exitOnUnhandledStopSignals()

const { processTerminal } = await import('./output/process-terminal.ts')
const { run } = await import('./program.ts')

const exitCode = await run(process.argv.slice(2), processTerminal(), process.env)
// A failed write to stdout may have set the exit code already, and success must not replace it.
if (exitCode !== 0) process.exitCode = exitCode
