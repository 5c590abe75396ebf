/** Defines the `ringhold` program: its global options, its commands and the handling of usage errors. */
import { readFileSync } from 'node:fs'
import { withoutCredentials } from '@ringhold/sdk/internal/protocol'
import { Command, CommanderError } from 'commander'
import { DurationOption, examples, integerInRange } from './arguments.ts'
import { addBackup } from './commands/backup.ts'
import { addCaches } from './commands/caches.ts'
import { addCerts } from './commands/certs.ts'
import { addClear } from './commands/clear.ts'
import { addClients } from './commands/clients.ts'
import { addConsole } from './commands/console.ts'
import { addDel } from './commands/del.ts'
import { addDoctor } from './commands/doctor.ts'
import { addDump } from './commands/dump.ts'
import { addFill } from './commands/fill.ts'
import { addForget } from './commands/forget.ts'
import { addGet } from './commands/get.ts'
import { addIncr } from './commands/incr.ts'
import { addInvalidate } from './commands/invalidate.ts'
import { addCount, addKeys } from './commands/keys.ts'
import { addKill, addStop } from './commands/kill.ts'
import { addMembers } from './commands/members.ts'
import { addMisses } from './commands/misses.ts'
import { addOwner } from './commands/owner.ts'
import { addPing } from './commands/ping.ts'
import { addPublish } from './commands/publish.ts'
import { addExport, addImport } from './commands/redis-copy.ts'
import { addRestart } from './commands/restart.ts'
import { addRestore } from './commands/restore.ts'
import { addRing } from './commands/ring.ts'
import { addSet } from './commands/set.ts'
import { addSlowlog } from './commands/slowlog.ts'
import { addAdd, addStart } from './commands/start.ts'
import { addStats } from './commands/stats.ts'
import { addSubscribe } from './commands/subscribe.ts'
import { addToken } from './commands/token.ts'
import { addTop } from './commands/top.ts'
import { addTouch } from './commands/touch.ts'
import { addTtl } from './commands/ttl.ts'
import { addUp } from './commands/up.ts'
import { addWait } from './commands/wait.ts'
import { convergenceTimeoutMs, requestTimeoutMs, Shell } from './context.ts'
import { type ExitCode, exitCodeOf, exitCodes } from './exit-code.ts'
import { defaultSeed } from './fleet/seeds.ts'
import { home } from './home.ts'
import { escaping } from './output/escaping.ts'
import { errorLine, type Terminal } from './output/report.ts'
import { withoutSecrets } from './output/secrets.ts'
import { OutputEnded } from './output/terminal.ts'
import { warnOfRepeatedOptions } from './repeated-options.ts'

const timeoutMsMax = 3_600_000
const hostWarning =
  'warning: -h shows the help, so no command was run; to name a node, use --seeds HOST:PORT with its HTTP port\n'

const localCommands = [addUp, addAdd, addKill, addStart, addStop, addRestart]
const fleetCommands = [
  addPing,
  addWait,
  addMembers,
  addDoctor,
  addForget,
  addStats,
  addTop,
  addSlowlog,
  addClients,
  addRing,
  addOwner,
  addFill,
  addConsole,
]
const accessCommands = [addToken, addCerts]
const keyCommands = [addGet, addSet, addDel, addIncr, addTtl, addTouch]
const cacheCommands = [addCaches, addMisses, addKeys, addCount, addClear, addInvalidate, addBackup, addRestore, addDump]

/**
 * Runs a command line and returns the exit code. `words` is `process.argv` without its first two elements. Never
 * rejects.
 */
export async function run(words: readonly string[], streams: Terminal, env: NodeJS.ProcessEnv): Promise<ExitCode> {
  const terminal = { stdout: escaping(streams.stdout), stderr: escaping(streams.stderr) }
  const shell = new Shell(terminal, env)
  try {
    const program = programFor(shell, terminal)
    await program.parseAsync(words, { from: 'user' }).catch((error: unknown) => {
      const isHelp = error instanceof CommanderError && error.code === 'commander.helpDisplayed'
      if (isHelp && namesHost(words, program)) terminal.stderr.write(hostWarning)
      throw error
    })
    return shell.exitCode
  } catch (error) {
    if (error instanceof CommanderError) return usageCodeOf(error, words, terminal)
    // Writing to stdout has failed. The stream's error listener in process-terminal.ts sets the exit code if necessary.
    if (error instanceof OutputEnded) return exitCodes.ok
    terminal.stderr.write(withoutSecrets(errorLine(error), words))
    return exitCodeOf(error)
  }
}

/** Returns whether `-h` seems to be followed by a host, as it is with redis-cli. */
function namesHost(words: readonly string[], { commands }: Command): boolean {
  const next = words.find((_, at) => words[at - 1] === '-h')
  return next !== undefined && !next.startsWith('-') && !commands.some((command) => command.name() === next)
}

function programFor(shell: Shell, terminal: Terminal): Command {
  const program = new Command('ringhold')
    .description(
      'Manage Ringhold, a distributed in-memory cache: run a local fleet (cluster), inspect any fleet, and read and write keys.',
    )
    .version(versionText(), '-V, --version')
    .option('--json', 'print one JSON document on stdout; streaming commands print one JSON line per event')
    .option(
      '--seeds <urls>',
      `node addresses, separated by commas or spaces (default: $RINGHOLD_NODES, then the local fleet, then ${defaultSeed})`,
    )
    .option('--nodes <urls>', 'alias of --seeds, except on `up`')
    .option(
      '--address-map <url>',
      'URL template to use instead of the URLs that nodes advertise, such as http://{name}:7001',
    )
    .option('--token <token>', 'access token (default: $RINGHOLD_TOKEN)')
    .option(
      '--timeout-ms <ms>',
      `timeout in milliseconds (default: ${requestTimeoutMs} per request, ${convergenceTimeoutMs} when waiting for the fleet to converge)`,
      integerInRange(1, timeoutMsMax),
    )
    .addOption(new DurationOption('timeout', { maxMs: timeoutMsMax }))
    .hook('preSubcommand', routeNodesOption)
    .addHelpText('before', examples('ringhold up', 'ringhold fill 5000', 'ringhold stats', 'ringhold kill node-2'))
    .addHelpText('after', notes)
    .configureHelp({ showGlobalOptions: true })
    .configureOutput({
      writeOut: (text) => terminal.stdout.write(text),
      writeErr: (text) => terminal.stderr.write(text),
      // `run` prints usage errors itself, in the same format as all other errors.
      outputError: () => undefined,
    })
    .exitOverride()
  addGroup(program, 'Local fleet:', localCommands, shell)
  addGroup(program, 'Fleet:', fleetCommands, shell)
  addGroup(program, 'Keys:', keyCommands, shell)
  addGroup(program, 'Caches:', cacheCommands, shell)
  addGroup(program, 'Redis:', [addImport, addExport], shell)
  addGroup(program, 'Channels:', [addPublish, addSubscribe], shell)
  addGroup(program, 'Access:', accessCommands, shell)
  warnOfRepeatedOptions(program, (text) => terminal.stderr.write(`warning: ${text}\n`))
  return program
}

/**
 * Passes `--nodes` on to `up`, where it is the number of nodes. Commander always gives an option to the program first,
 * even if the subcommand defines one with the same name.
 */
function routeNodesOption(program: Command, command: Command): void {
  const { nodes } = program.opts<{ nodes?: string }>()
  if (nodes === undefined) return
  if (command.name() === 'up') {
    program.setOptionValue('nodes', undefined)
    command.parseOptions([`--nodes=${nodes}`])
  } else if (/^\d+$/.test(nodes)) {
    program.error(`--nodes takes node URLs such as ${defaultSeed}, not ${nodes}; only "up" takes a number of nodes`)
  }
}

type AddCommand = (program: Command, shell: Shell) => void

function addGroup(program: Command, heading: string, commands: readonly AddCommand[], shell: Shell): void {
  program.commandsGroup(heading)
  for (const add of commands) add(program, shell)
}

function usageCodeOf(error: CommanderError, words: readonly string[], terminal: Terminal): ExitCode {
  if (error.exitCode === 0) return exitCodes.ok
  // When no command is given, Commander has already printed the help on stderr, so no error line is needed.
  if (error.code === 'commander.help') return exitCodes.usage
  const detail = withoutSecrets(error.message, words)
    .replace(/^error: /, '')
    .replace(/\s*\n\s*/g, ' ')
    .replace(/\.$/, '')
    // Commander lists surplus arguments, which may be a password or a value.
    .replace(/^(too many arguments.*? but got \d+):.*/s, '$1')
    // The value of an unknown option may be a password.
    .replace(/^(unknown option '--[\w-]+=).*'/, "$1***'")
    // Commander quotes an unknown command or an invalid value, which may be a URL with a quote in its password.
    .replace(/(?<='[^'\s]*)\w+:\/\/(?:\S*@)?[^']*/g, withoutCredentials)
  terminal.stderr.write(
    `ringhold: RINGHOLD_BAD_OPTION: ${detail}. Run "ringhold --help" to list the commands and options.\n`,
  )
  return exitCodes.usage
}

function versionText(): string {
  const manifest = JSON.parse(readFileSync(new URL('package.json', home), 'utf8')) as { version: string }
  return manifest.version
}

const notes = `
Exit codes:
  ${exitCodes.ok}  success
  ${exitCodes.failure}  the command failed
  ${exitCodes.usage}  invalid arguments or environment variables; nothing was done
  ${exitCodes.keyNotFound}  key not found
  ${exitCodes.degraded}  the fleet is degraded: a member is dead or unreachable, or the nodes disagree

Environment:
  RINGHOLD_NODES        node addresses, separated by commas or spaces
  RINGHOLD_ADDRESS_MAP  URL template to use instead of the URLs that nodes advertise
  RINGHOLD_TOKEN        access token; safer than --token, which other users can see in the process list
  RINGHOLD_TLS_CA       PEM file of the root certificate authority (CA) of the nodes' certificates
  RINGHOLD_TLS_CERT     PEM file of the client certificate, for mutual TLS
  RINGHOLD_TLS_KEY      PEM file of the client certificate's private key
  RINGHOLD_TLS_OPTIONAL set to 1 to allow http:// addresses although the variables above are set
  RINGHOLD_STATE_DIR    state directory of the local fleet (default: ringhold-<uid> in the temporary directory,
                        or ringhold-<user name> there on Windows)
  REDISCLI_AUTH         password of Redis for import and export, if the URL has none
  NO_COLOR              disables colours, which are also off when the output is not a terminal

Data goes to stdout, and messages go to stderr.`
