/**
 * Detects a credential in a variable that takes its path, where a "file not found" error would print it, and a path in
 * the variable that takes an access token.
 */
import { existsSync, statSync } from 'node:fs'

/** Matches PEM, PEM in base64 as in a Kubernetes Secret, and the base64 between the BEGIN and END lines. */
const pem = /-----(BEGIN|END) |LS0tLS1CRUdJTi|^M[A-Za-z\d+/]{63}/
const secret = /^([\da-f]{32,}([\s,].*)?|[a-z\d+/]{22,}=+([\s,].*)?|(?=.*\d)[^/\\.]{24,}|RINGHOLD_SECRET=.*)$/i
/** Matches base64 without padding, whose slashes make it look like a path. Unlike a path, it has many capitals. */
const unpaddedSecret = /^(?=(?:[^A-Z]*[A-Z]){5})[A-Za-z\d+/]{32,}(?:$|[\s,])/

/** The patterns of each variable's credential, and an example of a path. */
const credentials: Readonly<Record<string, { readonly patterns: readonly RegExp[]; readonly path: string }>> = {
  RINGHOLD_TLS_CERT: { patterns: [pem], path: 'tls/cache-1.pem' },
  RINGHOLD_TLS_KEY: { patterns: [pem], path: 'tls/cache-1-key.pem' },
  RINGHOLD_TLS_CA: { patterns: [pem], path: 'tls/ca.pem' },
  RINGHOLD_SECRET_FILE: { patterns: [secret, unpaddedSecret], path: '/run/secrets/ringhold' },
  RINGHOLD_TOKENS: { patterns: [/rh_[\w-]{43}|[\s:][\da-f]{64}\b/], path: '/etc/ringhold/tokens' },
}

/** Returns an error detail for the first variable that holds a credential in place of a path, or undefined. */
export function credentialAsPathIn(environment: NodeJS.ProcessEnv): string | undefined {
  for (const [name, { patterns, path }] of Object.entries(credentials)) {
    const value = environment[name] ?? ''
    if ((patterns.some((pattern) => pattern.test(value)) || value.includes('\n')) && !existsSync(value))
      return `${name} must be the path of a file, such as ${path}, but holds a credential itself`
  }
  return undefined
}

/** Returns an error detail if RINGHOLD_TOKEN stands where RINGHOLD_TOKENS was meant, or undefined. */
export function tokensFileAsTokenIn({ RINGHOLD_TOKEN = '', RINGHOLD_TOKENS }: NodeJS.ProcessEnv): string | undefined {
  if (RINGHOLD_TOKENS || !existsSync(RINGHOLD_TOKEN) || statSync(RINGHOLD_TOKEN).isDirectory()) return undefined
  return 'RINGHOLD_TOKEN is the path of a file, but nodes read access tokens only from RINGHOLD_TOKENS; rename the variable, or unset it'
}
