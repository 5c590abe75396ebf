/** `ringhold console` serves the web console for any fleet until Ctrl-C. */
import type { Command } from 'commander'
import { examples, integerInRange } from '../arguments.ts'
import { ConsoleServer, firstPort } from '../console/console-server.ts'
import type { Context, Shell } from '../context.ts'
import { askForConsole, isSupervised } from '../local-fleet/control-client.ts'
import { StopSignals } from '../local-fleet/stop-signals.ts'
import { jsonLine, type Report } from '../output/report.ts'

interface ConsoleCommandOptions {
  readonly host: string
  readonly port: number
}

export function addConsole(program: Command, shell: Shell): void {
  program
    .command('console')
    .summary('serve the web console')
    .description(
      'Serves a web console on 127.0.0.1 that shows the members, ring and keys of a fleet. The printed URL contains a key that allows changes, so keep it private. `ringhold up` serves the same console for its local fleet.',
    )
    .option(
      '--port <port>',
      'port to listen on; if it is in use, the next free port is used',
      integerInRange(1, 65_535),
      firstPort,
    )
    .option(
      '--host <address>',
      'address to listen on; in a container, use 0.0.0.0 and publish the port on 127.0.0.1',
      '127.0.0.1',
    )
    .addHelpText('before', examples('ringhold console', 'ringhold console --nodes http://10.0.0.1:7001'))
    .action((options: ConsoleCommandOptions, command: Command) =>
      shell.run(command, (context) => serveConsole(context, options)),
    )
}

/** Starts the console, prints its URL, and returns after a stop signal such as Ctrl-C. */
export async function serveConsole(context: Context, { host, port }: ConsoleCommandOptions): Promise<Report> {
  const { seeds } = context
  const console = await ConsoleServer.open({
    host,
    port,
    seeds: () => seeds,
    ...context.requestOptions,
    askSupervisor: await supervisorOf(context, seeds),
  })
  const stop = new StopSignals(() => process.exit())
  try {
    const url = console.urlWithKey
    const { terminal, format } = context
    terminal.stdout.write(
      format === 'json' ? jsonLine({ event: 'ready', url }) : `Console: ${url}\nPress Ctrl-C to stop.\n`,
    )
    await stop.received()
  } finally {
    console.close()
    stop.dispose()
  }
  return { document: { event: 'stopped' } }
}

/**
 * Returns a function that sends requests to the local fleet's supervisor, or undefined if the seeds are not local
 * nodes.
 */
async function supervisorOf({ stateFolder }: Context, seeds: readonly string[]) {
  const urls = stateFolder.read()?.nodes.map(({ url }) => url) ?? []
  if (!urls.some((url) => seeds.includes(url)) || !(await isSupervised(stateFolder))) return undefined
  return (request: unknown) => askForConsole(stateFolder, request)
}
