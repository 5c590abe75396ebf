/** Reads the URL of a Redis database and its TLS files. No error quotes the URL, because it may hold a password. */
import { readFileSync } from 'node:fs'
import type { SecureContext } from 'node:tls'
import { decodeText } from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'

export interface RedisEndpoint {
  readonly host: string
  readonly port: number
}

export interface RedisAddress extends RedisEndpoint {
  readonly database: number
  readonly user: string | undefined
  readonly password: string | undefined
  /** Undefined for a connection without TLS. */
  readonly tls: SecureContext | undefined
}

export interface RedisTlsFiles {
  readonly redisCa?: string
  readonly redisCert?: string
  readonly redisKey?: string
}

/** Throws RINGHOLD_BAD_OPTION if the URL or a file is unusable. */
export function redisAddressOf(text: string, files: RedisTlsFiles, env: NodeJS.ProcessEnv): RedisAddress {
  const url = URL.parse(text)
  const isRedis = url !== null && /^rediss?:$/.test(url.protocol) && url.hostname !== ''
  if (!isRedis || !/^(\/\d{0,9})?$/.test(url.pathname) || /[?#]/.test(text)) throw badUrl()
  const hasTls = url.protocol === 'rediss:'
  if (!hasTls && (files.redisCa ?? files.redisCert ?? files.redisKey) !== undefined)
    throw badOption('--redis-ca, --redis-cert and --redis-key need a URL that starts with rediss://')
  return {
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: Number(url.port || 6379),
    database: Number(url.pathname.slice(1)),
    user: decoded(url.username),
    password: decoded(url.password) ?? (env.REDISCLI_AUTH || undefined),
    tls: hasTls ? secureContextOf(files) : undefined,
  }
}

/** Returns the URL without its user and password. */
export function redisUrlOf(address: RedisAddress): string {
  return `${address.tls ? 'rediss' : 'redis'}://${endpointText(address)}/${address.database}`
}

export function endpointText({ host, port }: RedisEndpoint): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text) || undefined
  } catch {
    throw badUrl()
  }
}

function secureContextOf({ redisCa, redisCert, redisKey }: RedisTlsFiles): SecureContext {
  if ((redisCert === undefined) !== (redisKey === undefined))
    throw badOption('a client certificate needs both --redis-cert and --redis-key')
  const pems = { ca: pemOf('--redis-ca', redisCa), cert: pemOf('--redis-cert', redisCert) }
  const key = pemOf('--redis-key', redisKey)
  try {
    // The bundle would run a static import for every command, and importing node:tls reads all root certificates.
    return process.getBuiltinModule('node:tls').createSecureContext({ ...pems, key })
  } catch (error) {
    throw badOption(`the files of --redis-cert and --redis-key are unusable (${(error as NodeJS.ErrnoException).code})`)
  }
}

function pemOf(flag: string, path: string | undefined): string | undefined {
  if (path === undefined) return undefined
  let text: string
  try {
    text = decodeText(readFileSync(path))
  } catch (error) {
    // The path is left out, because it may be the contents of a private key.
    throw badOption(`cannot read the file of ${flag} (${(error as NodeJS.ErrnoException).code})`)
  }
  if (!text.includes('-----BEGIN ')) throw badOption(`the file of ${flag} is not in the PEM format`)
  return text
}

function badUrl(): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: 'the URL must have the form redis://[user[:password]@]host[:port][/database], or start with rediss://',
    advice: 'Percent-encode special characters in the password, or pass it in REDISCLI_AUTH.',
  })
}

function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
