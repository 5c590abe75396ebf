/** The context that every command receives: the global options, the environment and the output streams. */
import { unquoted, unquotedEnvironment } from '@ringhold/cache-node/internal/settings'
import type { TlsOptions } from '@ringhold/sdk'
import { parseAddressMap, RingholdError } from '@ringhold/sdk/internal/protocol'
import { isHttpsOnly, refusePlaintext } from '@ringhold/sdk/internal/transport'
import type { Command } from 'commander'
import { type ExitCode, errorCodeOf, exitCodes } from './exit-code.ts'
import { addressNotes } from './fleet/address-notes.ts'
import { useTls } from './fleet/http-client.ts'
import { fetchTopology, type RequestOptions } from './fleet/node-api.ts'
import { findSeeds, parseSeeds } from './fleet/seeds.ts'
import { requiresTls, type TlsFiles, TlsReader, tlsFilesOf } from './fleet/tls.ts'
import { StateFolder } from './local-fleet/state-folder.ts'
import { present, type Report, type Terminal } from './output/report.ts'
import { type Painter, painterFor } from './output/terminal.ts'

/** Default timeout for one request to a node. */
export const requestTimeoutMs = 5_000
/**
 * Default time that a command waits for the fleet to start, or to converge after a membership change. Both normally
 * take seconds, but can take tens of seconds on a busy machine.
 */
export const convergenceTimeoutMs = 60_000
/** Default time that a command waits for a node to join a fleet with entries. Its fill can take more than a minute. */
export const fillTimeoutMs = 300_000

interface GlobalOptions {
  readonly addressMap?: string
  readonly json?: boolean
  readonly nodes?: string
  readonly seeds?: string
  readonly timeoutMs?: number
  readonly token?: string
}

export class Context {
  readonly terminal: Terminal
  readonly env: NodeJS.ProcessEnv
  readonly format: 'json' | 'text'
  readonly paint: Painter
  /** The problems with addresses that the command's latest survey of the fleet has found. */
  addressNotes: readonly string[] = []
  readonly #options: GlobalOptions
  readonly #strayPaths = new Set<string>()
  readonly #tlsReader = new TlsReader()
  readonly #warned = new Set<string>()

  constructor(terminal: Terminal, env: NodeJS.ProcessEnv, options: GlobalOptions) {
    this.terminal = terminal
    this.env = env
    this.format = options.json === true ? 'json' : 'text'
    this.paint = painterFor(terminal.stdout)
    this.#options = options
  }

  /** Returns a context with the same options and another environment. */
  withEnv(env: NodeJS.ProcessEnv): Context {
    return new Context(this.terminal, env, this.#options)
  }

  /** Prints a warning about ignored or probably misread input on stderr, once, and also with `--json`. */
  warn(text: string | undefined): void {
    if (text === undefined || this.#warned.has(text)) return
    this.terminal.stderr.write(`warning: ${text}\n`)
    this.#warned.add(text)
  }

  get seeds(): string[] {
    const { nodes, seeds } = this.#options
    const given = nodes === undefined ? findSeeds(seeds, this.env) : parseSeeds(nodes, '--nodes', this.env)
    return given.map((url) => (this.#strayPaths.has(url) ? new URL(url).origin : url))
  }

  /**
   * Finds the seeds whose path is not a proxy's prefix, such as a copied `/docs`, so that `seeds` drops it. The node
   * then sees the path, and knows no such route. Any other problem is left to the command.
   */
  async findStrayPaths(): Promise<void> {
    const check = (url: string) =>
      fetchTopology({ url }, this.requestOptions).catch((error: unknown) => {
        if (errorCodeOf(error) === 'RINGHOLD_ROUTE_NOT_FOUND') this.#strayPaths.add(url)
      })
    if ((this.#options.nodes ?? this.#options.seeds ?? this.env.RINGHOLD_NODES) === undefined) return
    try {
      await Promise.all(this.seeds.filter((url) => url !== new URL(url).origin).map(check))
    } catch (error) {
      if (errorCodeOf(error) !== 'RINGHOLD_BAD_OPTION') throw error
    }
  }

  get stateFolder(): StateFolder {
    return new StateFolder(this.env)
  }

  /** The value of `--timeout-ms` if the user passed it. Used for SDK calls that have their own default timeout. */
  get explicitTimeoutMs(): number | undefined {
    return this.#options.timeoutMs
  }

  get requestTimeoutMs(): number {
    return this.#options.timeoutMs ?? requestTimeoutMs
  }

  /**
   * The current TLS options. The RINGHOLD_TLS_* variables take precedence. Without them, a command that
   * targets the local fleet uses that fleet's certificate files.
   */
  get tls(): TlsOptions | undefined {
    const files = tlsFilesOf(this.env) ?? this.#localTlsFiles()
    return this.#tlsReader.read(files, this.env, (text) => this.warn(text))
  }

  #localTlsFiles(): TlsFiles | undefined {
    const local = this.stateFolder.read()
    if (local?.tls === undefined) return undefined
    const isImplicit = (this.#options.nodes ?? this.#options.seeds) === undefined && !this.env.RINGHOLD_NODES
    return isImplicit || local.nodes.some(({ url }) => this.seeds.includes(url)) ? local.tls : undefined
  }

  /**
   * Timeout, access token and address map for requests to nodes. Flags take precedence over environment variables.
   * Throws RINGHOLD_BAD_OPTION if the seeds or the address map are invalid.
   */
  get requestOptions(): RequestOptions {
    const [map, source] =
      this.#options.addressMap === undefined
        ? [this.env.RINGHOLD_ADDRESS_MAP, 'RINGHOLD_ADDRESS_MAP']
        : [this.#options.addressMap, '--address-map']
    const addressMap = map ? parseAddressMap(unquoted(map), source) : undefined
    if (map && requiresTls(this.env)) refusePlaintext([unquoted(map)], source, 'variables')
    const onSurvey: RequestOptions['onSurvey'] = (survey) => {
      this.addressNotes = addressNotes(survey)
    }
    return {
      timeoutMs: this.requestTimeoutMs,
      token: this.token,
      addressMap,
      isHttpsOnly: isHttpsOnly(this.seeds),
      onSurvey,
    }
  }

  /** The access token from `--token` or RINGHOLD_TOKEN. Throws RINGHOLD_BAD_OPTION if it cannot be sent in a header. */
  get token(): string | undefined {
    const token = unquoted(this.#options.token ?? this.env.RINGHOLD_TOKEN ?? '')
    if (!/[\r\n\u0100-\uffff]/.test(token)) return token || undefined
    const source = this.#options.token === undefined ? 'RINGHOLD_TOKEN' : '--token'
    const detail = `${source} has several lines or invalid characters; expected only the access token, such as rh_…`
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
  }

  /**
   * The access token for polling the local fleet: the one that the user gave, or else the one that `ringhold up` saved.
   */
  get localToken(): string | undefined {
    return this.token ?? this.stateFolder.readToken()
  }

  get convergenceTimeoutMs(): number {
    return this.#options.timeoutMs ?? convergenceTimeoutMs
  }
}

/** Runs a command: creates its context, prints its report and records the exit code. */
export class Shell {
  exitCode: ExitCode = exitCodes.ok
  readonly #terminal: Terminal
  readonly #env: NodeJS.ProcessEnv

  constructor(terminal: Terminal, env: NodeJS.ProcessEnv) {
    this.#terminal = terminal
    this.#env = unquotedEnvironment(env)
  }

  /**
   * Calls `perform` and prints its report. The global options are read from `command`, the parsed Commander command.
   */
  async run(command: Command, perform: (context: Context) => Promise<Report>): Promise<void> {
    const context = new Context(this.#terminal, this.#env, command.optsWithGlobals())
    useTls(() => context.tls)
    try {
      // `up` has no seeds, and its `--nodes` is a number.
      if (command.name() !== 'up') await context.findStrayPaths()
      const report = await perform(context).catch((error: unknown) => {
        throw withCauseNamed(error, context)
      })
      this.exitCode = await present(this.#terminal, report, context.format)
    } finally {
      if (context.format === 'text') for (const note of context.addressNotes) this.#terminal.stderr.write(`${note}\n`)
    }
  }
}

/** Returns the error to report. If missing credentials explain it, the error says how to pass them to the CLI. */
function withCauseNamed(error: unknown, context: Context): unknown {
  const code = errorCodeOf(error)
  if (code === 'RINGHOLD_UNAUTHORIZED') {
    const detail =
      context.token === undefined
        ? 'the command has no access token, but the fleet requires one; set RINGHOLD_TOKEN or pass --token'
        : 'the fleet does not accept this access token; check the value of --token or RINGHOLD_TOKEN, or unset it for an open fleet'
    return new RingholdError(code, { detail, advice: '`ringhold token` creates access tokens.', cause: error })
  }
  if (
    code === 'RINGHOLD_NO_NODES' &&
    tlsFilesOf(context.env) &&
    context.seeds.every((url) => url.startsWith('http:'))
  ) {
    const detail = `${(error as RingholdError).facts.detail}. If the nodes use TLS, write their addresses with https://`
    return new RingholdError(code, { detail, cause: error })
  }
  return error
}
