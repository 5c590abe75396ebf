/** Completes and checks the access token and TLS settings of a local fleet before its nodes start. */

import { randomBytes, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { decodeText, tokensFileAsTokenIn } from '@ringhold/cache-node/internal/settings'
import { TokenList } from '@ringhold/cache-node/internal/tokens'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { ownCommand } from '../fleet/own-command.ts'
import { checkPaths } from '../fleet/tls.ts'
import { schemeOf } from './node-process.ts'
import { shellSyntax } from './shell-syntax.ts'

/**
 * Returns the environment of a local fleet with defaults for what its nodes would otherwise lack: a random secret if
 * they use access tokens, and the certificate authority (CA) of their certificate if they use TLS.
 */
export function withSecurityDefaults(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  checkPaths(env)
  const needsSecret = env.RINGHOLD_TOKENS && !env.RINGHOLD_SECRET && !env.RINGHOLD_SECRET_FILE
  const needsCa = schemeOf(env) === 'https' && !env.RINGHOLD_TLS_CA && !env.NODE_EXTRA_CA_CERTS
  const ca = needsCa ? issuerOf(env.RINGHOLD_TLS_CERT as string) : undefined
  return {
    ...env,
    ...(needsSecret && { RINGHOLD_SECRET: randomBytes(32).toString('hex') }),
    ...(ca !== undefined && { RINGHOLD_TLS_CA: ca }),
  }
}

/** Returns the path of a certificate's issuer: the ca.pem that `ringhold certs` writes next to it, or the file itself. */
function issuerOf(cert: string): string | undefined {
  const read = (path: string) => new X509Certificate(decodeText(readFileSync(path)))
  return [join(dirname(cert), 'ca.pem'), cert].find((issuer) => {
    try {
      return read(cert).verify(read(issuer).publicKey)
    } catch {
      return false
    }
  })
}

/**
 * Throws RINGHOLD_BAD_OPTION if the nodes would refuse the requests with which `up` checks that they are ready, or if
 * the access token is the path of a file. The nodes do not inherit the access token, so they cannot refuse that.
 */
export function checkToken(env: NodeJS.ProcessEnv): void {
  const mixUp = tokensFileAsTokenIn(env)
  if (mixUp !== undefined) throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: mixUp })
  const { RINGHOLD_TOKENS: file = '', RINGHOLD_TOKEN: token } = env
  const list = tokenListOf(env)
  if (list === undefined || principalOf(list, token) !== undefined) return
  const problem = token
    ? `the access token in RINGHOLD_TOKEN or --token is not listed in ${file}`
    : 'RINGHOLD_TOKENS is set, so `ringhold up` needs an access token to check that the nodes are ready'
  const shell = shellSyntax()
  const example = shell.export('RINGHOLD_TOKEN', `$(${ownCommand()} token dev admin --file ${shell.quote(file)})`)
  const detail = `${problem}; set RINGHOLD_TOKEN, for example with: ${example}`
  throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}

/** Returns whether the environment's access token may write to the cache `default`. */
export function mayWrite(env: NodeJS.ProcessEnv): boolean {
  const list = tokenListOf(env)
  if (list === undefined) return true
  const principal = principalOf(list, env.RINGHOLD_TOKEN)
  const scope = principal?.caches.get('default') ?? principal?.scope
  return scope === 'write' || scope === 'admin'
}

function principalOf(list: TokenList, token: string | undefined): TokenList['anonymous'] {
  return token ? list.passOf(token) : list.anonymous
}

/** Returns the fleet's access tokens, or undefined if it has none. The nodes report an invalid file themselves. */
function tokenListOf({ RINGHOLD_TOKENS: file }: NodeJS.ProcessEnv): TokenList | undefined {
  try {
    return file ? new TokenList(decodeText(readFileSync(file))) : undefined
  } catch {
    return undefined
  }
}
