/**
 * Reads a node's configuration from RINGHOLD_* environment variables. One schema validates them and generates `--help`.
 */
import { hostname, totalmem } from 'node:os'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { maxWeight } from '@ringhold/sdk/ring'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import { Errors } from 'typebox/schema'
import { readSecrets } from '../peers/keyring.ts'
import { bytesMaxMin } from '../store/byte-store.ts'
import type { Caches } from './caches.ts'
import { cachesOf } from './caches-variable.ts'
import type { CertificateFiles } from './certificates.ts'
import { autoMemoryBytes, containerLimit, isPod, withParentLimits } from './container.ts'
import { credentialAsPathIn, tokensFileAsTokenIn } from './credential-paths.ts'
import { isNodeVariable } from './foreign-variables.ts'
import { checkSubnet } from './subnet.ts'
import { booleanOf, bytesOf, isAuto, listOf, unquotedEnvironment, withoutCredentials } from './values.ts'
import { variableWarnings } from './variable-warnings.ts'

/** The default of RINGHOLD_SLOW_MS, which is also that of Redis. */
export const slowMsDefault = 10

const memoryDefault = '256MiB'
const port = { minimum: 0, maximum: 65_535 }
const namePattern = '^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$'

/** The schema of the node's environment variables, with their descriptions and defaults. */
export const variables = Type.Object({
  RINGHOLD_NAME: Type.Optional(
    Type.String({
      pattern: namePattern,
      examples: ['cache-1'],
      description:
        'Node name, unique within the fleet. May contain letters, digits, ".", "_" and "-" (default: the host name)',
    }),
  ),
  RINGHOLD_FLEET: Type.String({
    pattern: namePattern,
    default: 'ringhold',
    description: 'Fleet (cluster) name. Nodes with a different fleet name cannot join',
  }),
  RINGHOLD_HOST: Type.String({
    default: '127.0.0.1',
    description: 'Address to listen on. Beyond loopback, the node needs a secret, and access tokens or mutual TLS',
  }),
  RINGHOLD_PORT: Type.Integer({ ...port, default: 7001, description: 'Port for clients; 0 picks a free port' }),
  RINGHOLD_PEER_PORT: Type.Integer({
    ...port,
    default: 7101,
    description: 'Port for traffic between nodes; 0 picks a free port',
  }),
  RINGHOLD_RESP_PORT: Type.Optional(
    Type.Integer({
      ...port,
      examples: [7201],
      description: 'Port for Redis clients (RESP); 0 picks a free port (default: none, so the listener is off)',
    }),
  ),
  RINGHOLD_SCRIPTS: Type.Enum(['0', '1'], {
    default: '1',
    description: 'Set to 0 to refuse the Lua scripts of Redis clients (`EVAL` and `SCRIPT`)',
  }),
  RINGHOLD_URL: Type.Optional(
    Type.String({ description: 'URL that the node advertises to clients (default: http://HOST:PORT)' }),
  ),
  RINGHOLD_PEER_URL: Type.Optional(
    Type.String({ description: 'URL that the node advertises to other nodes (default: http://HOST:PEER_PORT)' }),
  ),
  RINGHOLD_ADVERTISE_SUBNET: Type.Optional(
    Type.String({
      description:
        'IPv4 or IPv6 range in CIDR notation, such as 10.0.0.0/16. A node that listens on 0.0.0.0 or :: advertises its own address in this range (default: none)',
    }),
  ),
  RINGHOLD_SEEDS: Type.String({
    default: '',
    description:
      'Peer addresses (host:port or URL) of nodes to join, separated by commas or spaces. A DNS name may resolve to several nodes. If empty, the node starts a new fleet',
  }),
  RINGHOLD_COPIES: Type.Integer({
    minimum: 1,
    maximum: 16,
    default: 2,
    description:
      'Replication factor: the number of nodes that store each key, from 1 to 16. Must be the same on all nodes',
  }),
  RINGHOLD_MEMORY: Type.String({
    default: memoryDefault,
    description:
      'Memory limit for entries and their index, in bytes or with a unit, such as 512mb or 1.5GiB; at least 16MiB. `auto` derives it from the memory limit of the container',
  }),
  RINGHOLD_CACHES: Type.String({
    default: '',
    description:
      'Per-cache settings (ttlMs, valueBytesMax, memoryShare, groupByHashTag), as JSON or as the path of a JSON file. Reloaded when the file changes',
  }),
  RINGHOLD_TLS_CERT: Type.Optional(
    Type.String({
      description:
        'Path of the TLS certificate (PEM). Enables TLS on all ports. Reloaded when the file changes (default: none)',
    }),
  ),
  RINGHOLD_TLS_KEY: Type.Optional(
    Type.String({ description: 'Path of the private key (PEM) for RINGHOLD_TLS_CERT (default: none)' }),
  ),
  RINGHOLD_TLS_CA: Type.Optional(
    Type.String({
      description:
        'Path of the root CA certificate (PEM). Other nodes must present a certificate whose chain ends in this CA (default: none)',
    }),
  ),
  RINGHOLD_TLS_MUTUAL: Type.Enum(['0', '1'], {
    default: '0',
    description: 'Set to 1 to also require clients to present a certificate signed by RINGHOLD_TLS_CA (mutual TLS)',
  }),
  RINGHOLD_TLS_OPTIONAL: Type.Enum(['0', '1'], {
    default: '0',
    description: 'Set to 1 to also accept plaintext connections, for migrating a running fleet to TLS',
  }),
  RINGHOLD_SECRET: Type.String({
    default: '',
    description:
      'Shared secret with which nodes authenticate each other; at least 16 characters. To rotate it, list several, comma-separated and newest first',
  }),
  RINGHOLD_SECRET_FILE: Type.Optional(
    Type.String({
      description:
        'Path of a file with one secret per line, instead of RINGHOLD_SECRET. Reloaded when the file changes (default: none)',
    }),
  ),
  RINGHOLD_INSECURE: Type.Enum(['0', '1'], {
    default: '0',
    description:
      'Set to 1 to accept nodes that have no secret, and to allow listening beyond loopback without a secret or access tokens',
  }),
  RINGHOLD_TOKENS: Type.Optional(
    Type.String({
      description:
        'Path of the file that lists client access tokens and their permissions; see `ringhold token`. Reloaded when the file changes (default: none, so clients need no access token)',
    }),
  ),
  RINGHOLD_ALLOWED_HOSTS: Type.String({
    default: '',
    description:
      'Host names that clients may use in the Host header, in addition to the one in RINGHOLD_URL, separated by commas or spaces',
  }),
  RINGHOLD_CONNECTIONS_PER_ADDRESS: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: 10_240,
      examples: [256],
      description:
        'Maximum number of concurrent client connections from one IP address (default: 10,240, the limit for the whole node)',
    }),
  ),
  RINGHOLD_ZONE: Type.String({
    maxLength: 64,
    examples: ['eu-west-1a'],
    default: '',
    description:
      'Availability zone of the node. Copies of a key are placed in different zones where possible. If empty, the machine is the zone',
  }),
  RINGHOLD_MACHINE: Type.Optional(
    Type.String({
      description: "Name of the node's machine (default: the host in the peer URL, unless that is a container's own)",
    }),
  ),
  RINGHOLD_WEIGHT: Type.Integer({
    minimum: 1,
    maximum: maxWeight,
    default: 1,
    description: `Relative share of the keys, from 1 to ${maxWeight}. A node of weight 3 gets three times the share of a node of weight 1`,
  }),
  RINGHOLD_CONSOLE_URL: Type.Optional(
    Type.String({ description: 'URL of the web console, for browsers that open the node (default: none)' }),
  ),
  RINGHOLD_LOG_LEVEL: Type.Enum(['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'], {
    default: 'info',
    description: 'Log level: trace, debug, info, warn, error, fatal or silent',
  }),
  RINGHOLD_JOIN_TIMEOUT_MS: Type.Integer({
    minimum: 0,
    maximum: 600_000,
    default: 15_000,
    description:
      'How long to try the seeds before starting as a single-node fleet, in milliseconds. Unless it is set, a Kubernetes pod waits without a limit while a seed is silent or its lookup fails',
  }),
  RINGHOLD_LEAVE_TIMEOUT_MS: Type.Integer({
    minimum: 0,
    maximum: 600_000,
    default: 10_000,
    description:
      'A fixed time limit for the whole handover of a stopping node, in milliseconds. Any value replaces both RINGHOLD_LEAVE_WAIT_MS and the 10 minutes for a handover that makes progress (default: none)',
  }),
  RINGHOLD_LEAVE_WAIT_MS: Type.Integer({
    minimum: 1_000,
    maximum: 600_000,
    default: 10_000,
    description:
      'How long a stopping node keeps serving clients, and how long its handover may stall, in milliseconds. A handover that makes progress gets up to 10 minutes',
  }),
  RINGHOLD_HEDGE_AFTER_MS: Type.Integer({
    minimum: 0,
    maximum: 10_000,
    default: 50,
    description:
      'How long a forwarded read waits before a replica is asked too, in milliseconds; 0 turns off hedged reads and the quick failover',
  }),
  RINGHOLD_SLOW_MS: Type.Integer({
    minimum: 0,
    maximum: 60_000,
    default: slowMsDefault,
    description:
      'The duration from which a command enters the slow log, in milliseconds; with 0, every command counts as slow',
  }),
})

type VariableName = keyof typeof variables.properties

const defaults = Object.fromEntries(
  Object.entries(variables.properties).flatMap(([name, schema]) =>
    'default' in schema ? [[name, schema.default]] : [],
  ),
)

/** A node's TLS settings. */
export interface TlsConfig extends CertificateFiles {
  /**
   * Whether clients must present a certificate (mutual TLS). If a CA is configured, peers must present a certificate
   * regardless of this setting.
   */
  readonly isMutual: boolean
  /** Whether plaintext connections are also accepted. */
  readonly isOptional: boolean
}

/** A node's parsed configuration, with sizes in bytes and times in milliseconds. */
export interface NodeConfig {
  readonly name: string
  readonly fleet: string
  readonly host: string
  readonly port: number
  readonly peerPort: number
  /** The port for Redis clients. If undefined, the node does not listen for them. */
  readonly respPort: number | undefined
  /** Whether the node runs the Lua scripts of Redis clients. Default: true. */
  readonly runsScripts?: boolean
  /** The URL advertised to clients. If undefined, it is derived from `host` and `port`. */
  readonly url: string | undefined
  /** The URL advertised to other nodes. If undefined, it is derived from `host` and `peerPort`. */
  readonly peerUrl: string | undefined
  /** A range in CIDR notation. If `host` is a wildcard, derived URLs contain the machine's address in this range. */
  readonly advertiseSubnet?: string | undefined
  /** The peer URLs of the seed nodes. */
  readonly seeds: readonly string[]
  readonly copies: number
  readonly memoryBytesMax: number
  /** The per-cache settings. In the configuration of a running node, they follow the changes of `cachesFile`. */
  readonly caches: Caches
  /** The path of a file from which the node loads and reloads `caches`. */
  readonly cachesFile?: string | undefined
  /** The probable mistakes in the variables, which the node logs and reports to `ringhold doctor`. */
  readonly warnings?: readonly string[]
  /** The TLS settings, or undefined if TLS is off. */
  readonly tls: TlsConfig | undefined
  /** The shared secrets with which nodes authenticate each other, newest first. Empty if `secretFile` is used. */
  readonly secrets: readonly string[]
  readonly secretFile: string | undefined
  /** Whether to accept peers that have no secret. */
  readonly isInsecure: boolean
  /** The path of the access token file. If undefined, clients need no access token. */
  readonly tokens: string | undefined
  /** Host names that clients may use in the `Host` header, in addition to the one in the advertised URL. */
  readonly hosts: readonly string[]
  /** The maximum number of client connections from one IP address. If undefined, only the overall limit applies. */
  readonly connectionsPerAddress: number | undefined
  /** The availability zone. If empty, the machine is the zone. */
  readonly zone: string
  /** The name of the node's machine. If undefined, it is derived from the advertised peer URL. */
  readonly machine?: string | undefined
  readonly weight: number
  /** The URL of the web console, for browsers that open the node's root URL. */
  readonly consoleUrl: string | undefined
  readonly logLevel: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal' | 'silent'
  readonly joinTimeoutMs: number
  /** Set in a pod without RINGHOLD_JOIN_TIMEOUT_MS, where a silent seed or a failed lookup suspends that timeout. */
  readonly waitingPod?: { readonly namespace: string | undefined }
  readonly leaveTimeoutMs: number
  /** Whether progress of the handover restarts the leave timeout. Default: true, unless `leaveTimeoutMs` is given. */
  readonly extendsLeave?: boolean
  /** The default for `leaveTimeoutMs`. Unlike a given timeout, progress restarts it. Default: 10,000. */
  readonly leaveWaitMs?: number
  readonly hedgeAfterMs: number
  /** The duration from which a command enters the slow log. Default: 10. */
  readonly slowMs?: number
}

/**
 * Parses the configuration from environment variables. Throws RINGHOLD_BAD_CONFIG, naming the first invalid variable.
 */
export function configOf(environment: NodeJS.ProcessEnv): NodeConfig {
  return configWithin(environment)
}

/** Parses the configuration like `configOf`, for a container with this memory limit. */
export function configWithin(environment: NodeJS.ProcessEnv, limitBytes = containerLimit()): NodeConfig {
  const given = nodeVariables(unquotedEnvironment(environment))
  const extendsLeave = given.RINGHOLD_LEAVE_TIMEOUT_MS === undefined
  const values = validate(given)
  const tls = tlsOf(values)
  if (values.RINGHOLD_TOKENS && !values.RINGHOLD_SECRET && !values.RINGHOLD_SECRET_FILE)
    throw badConfig(
      'RINGHOLD_TOKENS requires RINGHOLD_SECRET or RINGHOLD_SECRET_FILE, because without a secret anyone could join as a node and read all data; generate one with `openssl rand -hex 32`',
    )
  const { RINGHOLD_JOIN_TIMEOUT_MS: joinTimeoutMs } = values
  const seeds = seedsOf(values.RINGHOLD_SEEDS, tls)
  if (joinTimeoutMs < 100 && seeds.length > 0)
    throw badConfig(
      `RINGHOLD_JOIN_TIMEOUT_MS=${joinTimeoutMs} would start this node alone before its seeds can answer; use at least 100`,
    )
  const waitsForSilentSeeds = isPod(environment) && given.RINGHOLD_JOIN_TIMEOUT_MS === undefined
  const { RINGHOLD_ADVERTISE_SUBNET: advertiseSubnet } = values
  if (advertiseSubnet !== undefined) checkSubnet(advertiseSubnet, values.RINGHOLD_HOST)
  const { warnings = [], ...caches } = cachesOf(values.RINGHOLD_CACHES)
  return {
    name: values.RINGHOLD_NAME ?? nameOfHost(hostname()),
    fleet: values.RINGHOLD_FLEET,
    host: values.RINGHOLD_HOST,
    port: values.RINGHOLD_PORT,
    peerPort: values.RINGHOLD_PEER_PORT,
    respPort: values.RINGHOLD_RESP_PORT,
    runsScripts: values.RINGHOLD_SCRIPTS === '1',
    url: baseUrl('RINGHOLD_URL', values.RINGHOLD_URL),
    peerUrl: baseUrl('RINGHOLD_PEER_URL', values.RINGHOLD_PEER_URL),
    ...(advertiseSubnet !== undefined && { advertiseSubnet }),
    seeds,
    copies: values.RINGHOLD_COPIES,
    memoryBytesMax: memoryOf(values.RINGHOLD_MEMORY, limitBytes),
    ...caches,
    warnings: [...variableWarnings(environment), ...warnings],
    tls,
    secrets: secretsOf(values.RINGHOLD_SECRET, values.RINGHOLD_SECRET_FILE),
    secretFile: values.RINGHOLD_SECRET_FILE,
    isInsecure: values.RINGHOLD_INSECURE === '1',
    tokens: values.RINGHOLD_TOKENS,
    hosts: listOf(values.RINGHOLD_ALLOWED_HOSTS),
    connectionsPerAddress: values.RINGHOLD_CONNECTIONS_PER_ADDRESS,
    zone: values.RINGHOLD_ZONE,
    ...(values.RINGHOLD_MACHINE !== undefined && { machine: values.RINGHOLD_MACHINE }),
    weight: values.RINGHOLD_WEIGHT,
    consoleUrl: baseUrl('RINGHOLD_CONSOLE_URL', values.RINGHOLD_CONSOLE_URL),
    logLevel: values.RINGHOLD_LOG_LEVEL,
    joinTimeoutMs,
    ...(waitsForSilentSeeds && { waitingPod: { namespace: environment.POD_NAMESPACE || undefined } }),
    leaveTimeoutMs: extendsLeave ? values.RINGHOLD_LEAVE_WAIT_MS : values.RINGHOLD_LEAVE_TIMEOUT_MS,
    leaveWaitMs: values.RINGHOLD_LEAVE_WAIT_MS,
    extendsLeave,
    hedgeAfterMs: values.RINGHOLD_HEDGE_AFTER_MS,
    slowMs: values.RINGHOLD_SLOW_MS,
  }
}

/** Converts a host name into a valid node name. */
export function nameOfHost(host: string): string {
  const fit = host.replace(/[^A-Za-z0-9._-]/g, '-').replace(/^[^A-Za-z0-9]+/, '')
  return fit.slice(0, 64) || 'node'
}

/**
 * Returns the node's own variables, and throws on unknown ones. Empty values count as unset, because Compose files and
 * shells pass unset variables as empty strings.
 */
function nodeVariables(environment: NodeJS.ProcessEnv): Record<string, string> {
  const own: Record<string, string> = {}
  for (const [name, value] of Object.entries(environment)) {
    checkByteOrderMark(name)
    if (!isNodeVariable(name, value)) continue
    if (!Object.hasOwn(variables.properties, name)) throw badConfig(`unknown variable ${name}${suggestionFor(name)}`)
    if (value) own[name] = value
  }
  const problem = credentialAsPathIn(own) ?? tokensFileAsTokenIn(environment)
  if (problem !== undefined) throw badConfig(problem)
  return own
}

/**
 * Throws if a byte-order mark has hidden a variable. `node --env-file` keeps the mark in the file's first name, together
 * with a comment that precedes that name. The comment may hold a credential, so the error leaves it out.
 */
function checkByteOrderMark(name: string): void {
  const hidden = name.startsWith('\ufeff') ? name.match(/RINGHOLD_\w*/g)?.at(-1) : undefined
  if (hidden !== undefined)
    throw badConfig(`the env file begins with a byte-order mark, which hides ${hidden}; save it as UTF-8 without one`)
}

/**
 * Suggests a variable whose name contains the unknown one or is a part of it, such as RINGHOLD_SEEDS for RINGHOLD_SEED.
 * REDIS counts as RESP.
 */
function suggestionFor(unknown: string): string {
  const stem = (name: string): string => name.slice('RINGHOLD_'.length).toUpperCase().replace('REDIS', 'RESP')
  const similar = Object.keys(variables.properties).filter(
    (name) => stem(name).includes(stem(unknown)) || stem(unknown).endsWith(stem(name)),
  )
  const best = similar.length === 1 ? similar[0] : similar.find((name) => stem(name) === stem(unknown))
  return best === undefined ? '' : ` (did you mean ${best}?)`
}

/** The parts of a variable's schema that parsing and error messages need. */
interface Rule {
  readonly description?: string
  readonly default?: unknown
  readonly examples?: readonly unknown[]
  readonly enum?: readonly string[]
  readonly minimum?: number
}

/** Converts the variables to the types of the schema, adds the defaults and validates the result. */
function validate(strings: Record<string, string>): Static<typeof variables> {
  const values = Object.entries(strings).map(([name, text]) => [name, typedValue(name as VariableName, text)])
  const withDefaults = { ...defaults, ...Object.fromEntries(values) }
  const [, [error]] = Errors(variables, withDefaults)
  if (error === undefined) return withDefaults as Static<typeof variables>
  const name = error.instancePath.slice(1) as VariableName
  const rule = variables.properties[name] as Rule
  const problem = rule.enum?.includes('1') ? 'must be 1, true, yes or on, or 0, false, no or off' : error.message
  const example = `${name}=${rule.examples?.[0] ?? rule.default}`
  throw badConfig(`${name}=${strings[name]} ${problem}, for example ${example} (${rule.description})`)
}

/**
 * Converts a variable's text to a number, a log level, or '0' or '1', as its schema requires. Any other text is left
 * for validation to check.
 */
function typedValue(name: VariableName, text: string): string | number {
  const rule = variables.properties[name] as Rule
  if (rule.minimum !== undefined) return Number.isNaN(Number(text)) ? text : Number(text)
  if (rule.enum === undefined) return text
  if (name === 'RINGHOLD_LOG_LEVEL') return logLevelOf(text.toLowerCase())
  const isOn = booleanOf(text)
  return isOn === undefined ? text : String(Number(isOn))
}

/**
 * Converts other spellings to a log level: `warning` to `warn`, `on` to `info`, and `off` to `silent`. `0` and `1` do
 * not count as off and on here, because a user might mean them as numeric levels.
 */
function logLevelOf(word: string): string {
  const isOn = /\d/.test(word) ? undefined : booleanOf(word)
  if (isOn !== undefined) return isOn ? 'info' : 'silent'
  return word === 'warning' ? 'warn' : word
}

/**
 * Returns the URLs of the seeds. While TLS is optional, an address without a scheme gets both, because the other nodes
 * may have no TLS yet or may require it.
 */
function seedsOf(text: string, tls: NodeConfig['tls']): string[] {
  const schemes = tls?.isOptional ? ['http', 'https'] : [tls ? 'https' : 'http']
  return listOf(text)
    .flatMap((address) => (address.includes('://') ? address : schemes.map((scheme) => `${scheme}://${address}`)))
    .map((url) => baseUrl('RINGHOLD_SEEDS', url) as string)
}

function baseUrl(variable: string, text: string | undefined): string | undefined {
  if (text === undefined) return undefined
  const url = URL.canParse(text) ? new URL(text) : undefined
  const isHttp = url?.protocol === 'http:' || url?.protocol === 'https:'
  const isBase = isHttp && url.pathname === '/' && url.search === '' && url.hash === ''
  if (isBase && url.username === '' && url.password === '') return url.origin
  throw badConfig(
    `${variable}: ${withoutCredentials(text)} is not a valid address; use a URL without a path, query or credentials, such as http://10.0.0.1:${variable.match(/SEEDS|PEER/) ? 7101 : 7001}`,
  )
}

function secretsOf(text: string, file: string | undefined): string[] {
  if (text !== '' && file !== undefined) throw badConfig('set RINGHOLD_SECRET or RINGHOLD_SECRET_FILE, not both')
  return text === '' ? [] : readSecrets('RINGHOLD_SECRET', text)
}

function memoryOf(text: string, limitBytes: number | undefined): number {
  if (isAuto(text)) {
    const lowest = withParentLimits(limitBytes)
    return lowest === undefined ? memoryOf(memoryDefault, undefined) : autoMemoryBytes(lowest)
  }
  const bytes = bytesOf(text)
  if (bytes === undefined)
    throw badConfig(
      `RINGHOLD_MEMORY=${text} is not a size; use a number and a unit, such as 512mb, 512MiB or 1.5GiB, or auto`,
    )
  const unitHint = /^\d{2,5}$/.test(text) && bytes >= 16 ? `, so add a unit, as in ${text}mb` : ''
  if (bytes < bytesMaxMin)
    throw badConfig(`RINGHOLD_MEMORY=${text} is too small (${bytes} bytes); the minimum is 16MiB${unitHint}`)
  const availableBytes = limitBytes ?? totalmem()
  if (bytes <= availableBytes) return bytes
  const mebibytes = Math.floor(availableBytes / 2 ** 20)
  const example = Math.min(256, autoMemoryBytes(availableBytes) / 2 ** 20)
  throw badConfig(
    `RINGHOLD_MEMORY=${text} exceeds the ${mebibytes}MiB of memory available to this process; use a lower value, such as ${example}MiB`,
  )
}

function tlsOf(values: Static<typeof variables>): TlsConfig | undefined {
  const { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, RINGHOLD_TLS_CA: ca } = values
  const isMutual = values.RINGHOLD_TLS_MUTUAL === '1'
  const isOptional = values.RINGHOLD_TLS_OPTIONAL === '1'
  if (isMutual && ca === undefined) throw badConfig('RINGHOLD_TLS_MUTUAL=1 requires RINGHOLD_TLS_CA')
  if (cert !== undefined && key !== undefined) return { cert, key, ca, isMutual, isOptional }
  if (cert === undefined && key === undefined && ca === undefined && !isOptional) return undefined
  throw badConfig('TLS requires both RINGHOLD_TLS_CERT and RINGHOLD_TLS_KEY')
}

function badConfig(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail })
}
