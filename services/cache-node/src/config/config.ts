/**
 * Reads a node's configuration from RINGHOLD_* environment variables. One schema validates them and generates `--help`.
 */
import { readFileSync } from 'node:fs'
import { hostname, totalmem } from 'node:os'
import { RingholdError } from '@ringhold/sdk/protocol'
import { maxWeight } from '@ringhold/sdk/ring'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import { Errors } from 'typebox/schema'
import { readSecrets } from '../peers/secrets.ts'
import { bytesMaxMin } from '../store/byte-store.ts'
import { type Caches, readCaches } from './caches.ts'
import type { CertificateFiles } from './certificates.ts'
import { isServiceVariable } from './service-variables.ts'

const port = { minimum: 0, maximum: 65_535 }
const namePattern = '^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$'

/** The schema of the node's environment variables, with their descriptions and defaults. */
export const variables = Type.Object({
  RINGHOLD_NAME: Type.Optional(
    Type.String({
      pattern: namePattern,
      description: 'Name of the node, unique in the fleet: letters, digits, . _ - (default: the host name)',
    }),
  ),
  RINGHOLD_FLEET: Type.String({
    pattern: namePattern,
    default: 'ringhold',
    description: 'Name of the fleet. Nodes of another fleet are refused',
  }),
  RINGHOLD_HOST: Type.String({ default: '127.0.0.1', description: 'Address to listen on' }),
  RINGHOLD_PORT: Type.Integer({ ...port, default: 7001, description: 'Port for clients; 0: any free one' }),
  RINGHOLD_PEER_PORT: Type.Integer({
    ...port,
    default: 7101,
    description: 'Port for the other nodes; 0: any free one',
  }),
  RINGHOLD_URL: Type.Optional(
    Type.String({ description: 'URL at which clients reach the node (default: http://HOST:PORT)' }),
  ),
  RINGHOLD_PEER_URL: Type.Optional(
    Type.String({ description: 'URL at which the other nodes reach the node (default: http://HOST:PEER_PORT)' }),
  ),
  RINGHOLD_SEEDS: Type.String({
    default: '',
    description:
      'Peer addresses of nodes of the fleet, host:port or URLs, comma-separated; a name may have many addresses. Empty: a new fleet',
  }),
  RINGHOLD_COPIES: Type.Integer({
    minimum: 1,
    maximum: 16,
    default: 2,
    description: 'Owners of each token; the same on all nodes',
  }),
  RINGHOLD_MEMORY: Type.String({
    pattern: '^[1-9][0-9]{0,14}(KiB|MiB|GiB)?$',
    default: '256MiB',
    description: 'Memory for entries and their index, in bytes or KiB, MiB, GiB; at least 16MiB',
  }),
  RINGHOLD_CACHES: Type.String({
    default: '',
    description:
      'Time to live, largest value and share of the memory of single caches: JSON, or the path of a file with it',
  }),
  RINGHOLD_TLS_CERT: Type.Optional(
    Type.String({
      description:
        'File with the certificate of the node, in PEM; both listeners speak TLS then. Read again when it changes',
    }),
  ),
  RINGHOLD_TLS_KEY: Type.Optional(Type.String({ description: 'File with the key of that certificate, in PEM' })),
  RINGHOLD_TLS_CA: Type.Optional(
    Type.String({
      description: 'File with the authority of the fleet, in PEM: other nodes must have their certificates from it',
    }),
  ),
  RINGHOLD_TLS_MUTUAL: Type.Enum(['0', '1'], {
    default: '0',
    description: '1: clients, too, must show a certificate of that authority',
  }),
  RINGHOLD_TLS_OPTIONAL: Type.Enum(['0', '1'], {
    default: '0',
    description: '1: connections without TLS are taken as well, while a fleet changes over',
  }),
  RINGHOLD_SECRET: Type.String({
    default: '',
    description:
      'Secret of the fleet, 16 characters or more, by which nodes prove themselves to each other; several with commas, newest first',
  }),
  RINGHOLD_SECRET_FILE: Type.Optional(
    Type.String({ description: 'File with the secret instead, or with one on each line; read again when it changes' }),
  ),
  RINGHOLD_INSECURE: Type.Enum(['0', '1'], {
    default: '0',
    description: '1: take nodes that have no secret, and listen beyond loopback without one',
  }),
  RINGHOLD_TOKENS: Type.Optional(
    Type.String({
      description:
        'File with what the tokens of clients are good for, see `ringhold token`; read again when it changes (default: no client needs one)',
    }),
  ),
  RINGHOLD_ALLOWED_HOSTS: Type.String({
    default: '',
    description: 'Names under which clients reach the node, beside that of its URL, comma-separated',
  }),
  RINGHOLD_CONNECTIONS_PER_ADDRESS: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: 10_240,
      description: 'Most connections of clients from one address at a time (default: all that the node has, 10,240)',
    }),
  ),
  RINGHOLD_ZONE: Type.String({
    maxLength: 64,
    default: '',
    description: 'Zone; the owners of a token prefer different ones',
  }),
  RINGHOLD_WEIGHT: Type.Integer({
    minimum: 1,
    maximum: maxWeight,
    default: 1,
    description: `Share of the tokens, 1 to ${maxWeight}: a node of weight 3 counts as three`,
  }),
  RINGHOLD_CONSOLE_URL: Type.Optional(
    Type.String({ description: 'Console of the fleet, to which the node sends browsers that open it (default: none)' }),
  ),
  RINGHOLD_LOG_LEVEL: Type.Enum(['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'], {
    default: 'info',
    description: 'trace, debug, info, warn, error, fatal or silent',
  }),
  RINGHOLD_JOIN_TIMEOUT_MS: Type.Integer({
    minimum: 100,
    maximum: 600_000,
    default: 15_000,
    description: 'How long to look for the seeds before the node starts the fleet alone',
  }),
  RINGHOLD_LEAVE_TIMEOUT_MS: Type.Integer({
    minimum: 0,
    maximum: 600_000,
    default: 10_000,
    description: 'How long others may take to copy what a leaving node holds',
  }),
})

type VariableName = keyof typeof variables.properties

const defaults = Object.fromEntries(
  Object.entries(variables.properties).flatMap(([name, schema]) =>
    'default' in schema ? [[name, schema.default]] : [],
  ),
)

/** Variables that belong to other Ringhold programs. The node ignores them instead of rejecting them as unknown. */
const variablesOfOthers = new Set(['RINGHOLD_ADDRESS_MAP', 'RINGHOLD_NODES', 'RINGHOLD_STATE_DIR', 'RINGHOLD_TOKEN'])

/** A node's TLS settings. */
export interface TlsConfig extends CertificateFiles {
  /** Whether clients must present a certificate (mutual TLS). Peers always must if a CA is configured. */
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
  /** The URL advertised to clients. If undefined, it is derived from `host` and `port`. */
  readonly url: string | undefined
  /** The URL advertised to other nodes. If undefined, it is derived from `host` and `peerPort`. */
  readonly peerUrl: string | undefined
  /** The peer URLs of the seed nodes. */
  readonly seeds: readonly string[]
  readonly copies: number
  readonly memoryBytesMax: number
  readonly caches: Caches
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
  readonly zone: string
  readonly weight: number
  /** The URL of the web console, for browsers that open the node's root URL. */
  readonly consoleUrl: string | undefined
  readonly logLevel: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal' | 'silent'
  readonly joinTimeoutMs: number
  readonly leaveTimeoutMs: number
}

/**
 * Parses the configuration from environment variables. Throws RINGHOLD_BAD_CONFIG, naming the first invalid variable.
 */
export function configOf(environment: NodeJS.ProcessEnv): NodeConfig {
  const values = checked(ownvariables(environment))
  const tls = tlsOf(values)
  if (values.RINGHOLD_TOKENS && !values.RINGHOLD_SECRET && !values.RINGHOLD_SECRET_FILE)
    throw badConfig(
      'RINGHOLD_TOKENS needs RINGHOLD_SECRET or RINGHOLD_SECRET_FILE, else any node may join and read all',
    )
  return {
    name: values.RINGHOLD_NAME ?? nameOfHost(hostname()),
    fleet: values.RINGHOLD_FLEET,
    host: values.RINGHOLD_HOST,
    port: values.RINGHOLD_PORT,
    peerPort: values.RINGHOLD_PEER_PORT,
    url: baseUrl('RINGHOLD_URL', values.RINGHOLD_URL),
    peerUrl: baseUrl('RINGHOLD_PEER_URL', values.RINGHOLD_PEER_URL),
    seeds: seedsOf(values.RINGHOLD_SEEDS, tls?.isOptional === false ? 'https' : 'http'),
    copies: values.RINGHOLD_COPIES,
    memoryBytesMax: memoryOf(values.RINGHOLD_MEMORY),
    caches: cachesOf(values.RINGHOLD_CACHES),
    tls,
    secrets: secretsOf(values.RINGHOLD_SECRET, values.RINGHOLD_SECRET_FILE),
    secretFile: values.RINGHOLD_SECRET_FILE,
    isInsecure: values.RINGHOLD_INSECURE === '1',
    tokens: values.RINGHOLD_TOKENS,
    hosts: listOf(values.RINGHOLD_ALLOWED_HOSTS),
    connectionsPerAddress: values.RINGHOLD_CONNECTIONS_PER_ADDRESS,
    zone: values.RINGHOLD_ZONE,
    weight: values.RINGHOLD_WEIGHT,
    consoleUrl: baseUrl('RINGHOLD_CONSOLE_URL', values.RINGHOLD_CONSOLE_URL),
    logLevel: values.RINGHOLD_LOG_LEVEL,
    joinTimeoutMs: values.RINGHOLD_JOIN_TIMEOUT_MS,
    leaveTimeoutMs: values.RINGHOLD_LEAVE_TIMEOUT_MS,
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
function ownvariables(environment: NodeJS.ProcessEnv): Record<string, string> {
  const own: Record<string, string> = {}
  for (const [name, value] of Object.entries(environment)) {
    if (!name.startsWith('RINGHOLD_') || variablesOfOthers.has(name)) continue
    if (isServiceVariable(name, value)) continue
    if (!Object.hasOwn(variables.properties, name)) throw badConfig(`${name} is not a variable of the node`)
    if (value) own[name] = value
  }
  return own
}

/** Converts numeric variables to numbers, adds the defaults and validates the result against the schema. */
function checked(texts: Record<string, string>): Static<typeof variables> {
  const values = Object.entries(texts).map(([name, text]) => {
    const isNumber = 'minimum' in variables.properties[name as VariableName] && !Number.isNaN(Number(text))
    return [name, isNumber ? Number(text) : text]
  })
  const whole = { ...defaults, ...Object.fromEntries(values) }
  const [, [error]] = Errors(variables, whole)
  if (error === undefined) return whole as Static<typeof variables>
  const name = error.instancePath.slice(1) as VariableName
  const { description } = variables.properties[name] as { description?: string }
  throw badConfig(`${name}=${texts[name]} ${error.message} (${description})`)
}

function listOf(text: string): string[] {
  const items = text.split(',').map((item) => item.trim())
  return items.filter((item) => item !== '')
}

function seedsOf(text: string, scheme: 'http' | 'https'): string[] {
  return listOf(text).map(
    (address) => baseUrl('RINGHOLD_SEEDS', address.includes('://') ? address : `${scheme}://${address}`) as string,
  )
}

function baseUrl(variable: string, text: string | undefined): string | undefined {
  if (text === undefined) return undefined
  const url = URL.canParse(text) ? new URL(text) : undefined
  const isOfHttp = url?.protocol === 'http:' || url?.protocol === 'https:'
  const isBase = isOfHttp && url.pathname === '/' && url.search === '' && url.hash === ''
  if (isBase && url.username === '' && url.password === '') return url.origin
  throw badConfig(`${variable}: ${text} is not an address like http://host:port`)
}

function secretsOf(text: string, file: string | undefined): string[] {
  if (text !== '' && file !== undefined) throw badConfig('set RINGHOLD_SECRET or RINGHOLD_SECRET_FILE, not both')
  return text === '' ? [] : readSecrets('RINGHOLD_SECRET', text)
}

function memoryOf(text: string): number {
  const [, count = '', unit = ''] = /^(\d+)(\D*)$/.exec(text) ?? []
  const bytes = Number(count) * ({ '': 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 }[unit] as number)
  if (bytes < bytesMaxMin) throw badConfig(`RINGHOLD_MEMORY=${text} is too little to work with: give it 16MiB or more`)
  const present = machineBytes()
  if (bytes <= present) return bytes
  const mebibytes = Math.floor(present / 2 ** 20)
  throw badConfig(`RINGHOLD_MEMORY=${text} is more than the ${mebibytes}MiB of memory that there are`)
}

function cachesOf(text: string): Caches {
  if (text === '') return new Map()
  if (/^\s*[{[]/.test(text)) return readCaches(text)
  try {
    return readCaches(readFileSync(text, 'utf8').replace(/^\ufeff/, ''))
  } catch (error) {
    if (error instanceof RingholdError) throw error
    throw badConfig(`RINGHOLD_CACHES=${text} is neither JSON nor a file that can be read: ${(error as Error).message}`)
  }
}

function tlsOf(values: Static<typeof variables>): TlsConfig | undefined {
  const { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, RINGHOLD_TLS_CA: ca } = values
  const isMutual = values.RINGHOLD_TLS_MUTUAL === '1'
  const isOptional = values.RINGHOLD_TLS_OPTIONAL === '1'
  if (isMutual && ca === undefined) throw badConfig('RINGHOLD_TLS_MUTUAL=1 needs RINGHOLD_TLS_CA')
  if (cert !== undefined && key !== undefined) return { cert, key, ca, isMutual, isOptional }
  if (cert === undefined && key === undefined && ca === undefined && !isOptional) return undefined
  throw badConfig('TLS needs both RINGHOLD_TLS_CERT and RINGHOLD_TLS_KEY')
}

/** Returns the machine's total memory in bytes, or the container's memory limit if that is lower. */
function machineBytes(): number {
  const allowed = process.constrainedMemory()
  return allowed > 0 ? Math.min(totalmem(), allowed) : totalmem()
}

function badConfig(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail })
}
