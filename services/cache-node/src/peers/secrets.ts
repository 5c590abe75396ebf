import { RingholdError } from '@ringhold/sdk/protocol'

/**
 * The maximum number of secrets that a node can have. A rotation needs two, and the rest allows for old ones that were
 * not removed.
 */
export const secretsMax = 4
/** The minimum length of a fleet secret. `openssl rand -hex 32` generates 64 characters. */
export const secretCharsMin = 16
const secretCharsMax = 1_024

/**
 * Parses a list of fleet secrets separated by commas or whitespace. Throws RINGHOLD_BAD_CONFIG with a message that
 * names the variable but never contains a secret.
 */
export function readSecrets(variable: string, text: string): string[] {
  const secrets = text.split(/[\s,]+/).filter((secret) => secret !== '')
  const problem = problemOf(secrets)
  if (problem === undefined) return secrets
  throw new RingholdError('RINGHOLD_BAD_CONFIG', { detail: `${variable}: ${problem}` })
}

function problemOf(secrets: readonly string[]): string | undefined {
  if (secrets.length === 0) return 'no secret found; generate one with `openssl rand -hex 32`'
  if (secrets.length > secretsMax) return `at most ${secretsMax} secrets are allowed, got ${secrets.length}`
  const isFit = ({ length }: string) => length >= secretCharsMin && length <= secretCharsMax
  if (secrets.every(isFit)) return undefined
  return `each secret must have ${secretCharsMin} to ${secretCharsMax} characters; generate one with \`openssl rand -hex 32\``
}
