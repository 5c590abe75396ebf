/** The `tls` option of a client: its validation, and the settings that each new connection gets from it. */
import { badOption } from '../protocol/bad-option.ts'
import { tlsFunctionCode } from '../protocol/connection-advice.ts'
import { RingholdError } from '../protocol/index.ts'
import { afterAwakeMs, type Runtime } from '../time/timers.ts'
import { caProblemOf, unreadableCaOf } from './ca-file.ts'
import type { TlsOptions } from './upgrade.ts'

/** TLS options, or a function that returns the current ones. */
// The absent fields let a program read `options.tls?.ca`, as it could when the option was always an object.
export type Tls = TlsOptions | ((() => TlsOptions | Promise<TlsOptions>) & { [Name in keyof TlsOptions]?: never })

/**
 * The option as connections use it. Its function settles within the connect timeout, and resolves only with usable options. It
 * returns the same object for as long as the options are the same.
 */
// It has the absent fields of `Tls`, because `StreamLaneOptions` exposes it.
export type TlsSource = TlsOptions | ((() => Promise<TlsOptions>) & { [Name in keyof TlsOptions]?: never })

/** Validates the option, and throws RINGHOLD_BAD_OPTION if it is invalid. A function is not called yet. */
export function tlsOf(tls: Tls | undefined): Tls | undefined {
  return tls === undefined || typeof tls === 'function' ? tls : checked(tls)
}

export function tlsSourceOf(tls: Tls | undefined, runtime: Runtime, timeoutMs: number): TlsSource | undefined {
  if (typeof tls !== 'function') return tls
  let last: TlsOptions | undefined
  return async () => {
    const options = await resultOf(tls, runtime, timeoutMs)
    if (last !== undefined && isSame(options, last)) return last
    // This throws for a key that does not match, which an agent of Node.js may do where nothing can catch it.
    process.getBuiltinModule('node:tls').createSecureContext(options)
    last = options
    return options
  }
}

/** The codes with which Node.js refuses a certificate that its CAs cannot verify. */
const unverifiedCode = /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/

/** Returns the error of a connection. If the CA file explains it, the error gets a note for `tlsAdviceOf`. */
export function withCaProblem<E extends Error>(error: E, tls: TlsOptions | undefined): E {
  const ca = tls?.ca
  if ((!ca && ca !== '') || !unverifiedCode.test(String((error as NodeJS.ErrnoException).code))) return error
  const caProblem = caProblemOf(ca, Date.now()) ?? unreadableCaOf(ca)
  return caProblem === undefined ? error : Object.assign(error, { caProblem })
}

/** Calls the application's function. Its failure is a plain error, so that it counts as a failure to connect. */
async function resultOf(
  tls: () => TlsOptions | Promise<TlsOptions>,
  runtime: Runtime,
  timeoutMs: number,
): Promise<TlsOptions> {
  let stopTimer = () => {}
  const late = new Promise<never>((_, reject) => {
    stopTimer = afterAwakeMs(runtime, timeoutMs, () => reject(new Error(`no result within ${timeoutMs} ms`)))
  })
  try {
    return checked(await Promise.race([tls(), late]))
  } catch (cause) {
    const detail = cause instanceof RingholdError ? cause.facts.detail : undefined
    const reason = detail ?? (cause instanceof Error ? cause.message : String(cause))
    throw Object.assign(new Error(`the \`tls\` function failed: ${reason}`, { cause }), { code: tlsFunctionCode })
  } finally {
    stopTimer()
  }
}

function isSame(one: TlsOptions, other: TlsOptions): boolean {
  return (Object.keys({ ...one, ...other }) as (keyof TlsOptions)[]).every((name) => one[name] === other[name])
}

function checked(tls: TlsOptions): TlsOptions {
  if (typeof tls !== 'object' || tls === null)
    throw badOption("`tls` must be an object, such as { ca: readFileSync('ca.pem') }, or a function that returns one")
  for (const name of ['ca', 'cert', 'key'] as const) checkPem(name, [tls[name]].flat())
  // Remove the properties that are undefined, because they would override the defaults of `tls.connect`.
  return Object.fromEntries(Object.entries(tls).filter(([, value]) => value !== undefined))
}

/** Throws if a TLS option has strings but no PEM. Node.js would ignore such a CA, and then distrust every node. */
function checkPem(name: string, items: readonly unknown[]): void {
  const isNotPem = (item: unknown) => typeof item === 'string' && !item.includes('-----BEGIN ')
  const [text] = items
  if (typeof text !== 'string' || text === '' || !items.every(isNotPem)) return
  // Quote the text in the error message only if it looks like a path. Any other text may be a private key in another
  // encoding.
  const path = /^[^\n]{1,255}\.[a-z]{2,4}\s*$|^[./~][^\n+=]{1,100}\s*$/i.test(text) ? text.trim() : undefined
  const found = path === undefined ? 'a path or other text' : `the path ${JSON.stringify(path)}`
  const example = `readFileSync(${JSON.stringify(path ?? `${name}.pem`)})`
  throw badOption(`\`tls.${name}\` must be the contents of a PEM file, not ${found}; use ${example}`)
}
