/** Entry point of the `ringhold` command: runs the command line and sets the process exit code. */
import { exitOnUnhandledStopSignals } from './local-fleet/stop-signals.ts'

// This comes before the other modules load, because process 1 would lose a signal that arrives meanwhile.
if (process.pid === 1) exitOnUnhandledStopSignals()

const { processTerminal } = await import('./output/process-terminal.ts')
const { run } = await import('./program.ts')

const exitCode = await run(process.argv.slice(2), processTerminal(), process.env)
// A failed write may have set the exit code already, and success must not replace it.
if (exitCode !== 0) process.exitCode = exitCode
