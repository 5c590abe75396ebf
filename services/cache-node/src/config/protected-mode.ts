/**
 * Keeps a node that other machines can reach from starting unless it authenticates its peers and its clients, like the
 * protected mode of Redis. A variable that was lost then stops the node, instead of opening the fleet.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { NodeConfig } from './config.ts'

type AccessConfig = Pick<NodeConfig, 'host' | 'secrets' | 'secretFile' | 'isInsecure' | 'tokens' | 'tls'>

const secretCure = 'Run `openssl rand -hex 32 > secret` once, and give every node that file in RINGHOLD_SECRET_FILE.'
const tokensCure =
  'Give every node the same file in RINGHOLD_TOKENS. For a new fleet, create it with ' +
  '`ringhold token app write --file tokens`, which prints an access token for your clients. A running fleet must ' +
  "admit every client until they have access tokens, so create its file with `echo 'anonymous admin' >> tokens`."

/** Returns whether a node refuses every client that has no certificate. */
export function requiresCertificates({ tls }: Pick<AccessConfig, 'tls'>): boolean {
  return tls?.isMutual === true && !tls.isOptional
}

/** Returns whether a node checks its clients against an access token file, or requires their certificates. */
export function authenticatesClients(config: Pick<AccessConfig, 'tokens' | 'tls'>): boolean {
  return config.tokens !== undefined || requiresCertificates(config)
}

/** Returns the error that stops a node if it listens beyond loopback, or undefined if it may listen anywhere. */
export function exposureErrorOf(config: AccessConfig): RingholdError | undefined {
  if (config.isInsecure) return undefined
  const lacks: [fault: string, cure: string][] = []
  if (config.secrets.length === 0 && config.secretFile === undefined) lacks.push(['no secret is set', secretCure])
  if (!authenticatesClients(config)) {
    const optional = config.tls?.isMutual ? ' and RINGHOLD_TLS_OPTIONAL admits clients without a certificate' : ''
    lacks.push([`RINGHOLD_TOKENS is not set${optional}, so anyone could connect`, tokensCure])
  }
  if (lacks.length === 0) return undefined
  return new RingholdError('RINGHOLD_BAD_CONFIG', {
    detail: `RINGHOLD_HOST=${config.host} is reachable from other machines, but ${lacks.map(([fault]) => fault).join(', and ')}`,
    advice: lacks.map(([, cure]) => cure).join(' '),
  })
}
