/** Reads a client's options from the environment variables that the `ringhold` command reads. */
import type { RingholdOptions } from './options.ts'
import { booleanOf, parseAddressMap, unquoted, withoutCredentials } from './protocol/addresses.ts'
import { badOption } from './protocol/bad-option.ts'
import { bearerTokenOf } from './transport/credentials.ts'
import { refusePlaintext, tlsOriginOption } from './transport/plaintext.ts'
import type { Tls } from './transport/tls.ts'
import { renewedTls, type TlsContents } from './transport/tls-files.ts'

/** The options of `Ringhold.fromEnv`. Each one that is given replaces its environment variable. */
export type EnvOptions = Omit<RingholdOptions, 'nodes'> & { readonly nodes?: RingholdOptions['nodes'] | undefined }

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Completes the options from the environment, in which an empty variable counts as not set. Throws RINGHOLD_BAD_OPTION,
 * naming the variable, if one is missing or invalid.
 */
export function optionsFrom(env: Environment, options: EnvOptions): RingholdOptions {
  if (typeof options !== 'object' || options === null) throw badOption('the options of `fromEnv` must be an object')
  const read = (name: string) => unquoted(env[name] ?? '') || undefined
  const nodes = options.nodes ?? read('RINGHOLD_NODES')
  if (nodes === undefined)
    throw badOption('RINGHOLD_NODES is not set; set it to the addresses of a few nodes, such as http://127.0.0.1:7001')
  const token = options.token ?? tokenOf(read('RINGHOLD_TOKEN'))
  const template = options.addressMap ? undefined : read('RINGHOLD_ADDRESS_MAP')
  const addressMap = options.addressMap ?? addressMapOf(template)
  const ofVariables = options.tls
    ? undefined
    : tlsOf(read('RINGHOLD_TLS_CA'), read('RINGHOLD_TLS_CERT'), read('RINGHOLD_TLS_KEY'))
  const tls = options.tls ?? ofVariables
  const origin = ofVariables && (booleanOf(read('RINGHOLD_TLS_OPTIONAL')) ? 'optional' : 'variables')
  if (tls && template) refusePlaintext([template], 'RINGHOLD_ADDRESS_MAP', origin ?? 'option')
  return { ...options, nodes, token, addressMap, tls, ...(origin && { [tlsOriginOption]: origin }) }
}

function tokenOf(text: string | undefined): string | undefined {
  if (text === undefined || bearerTokenOf(text) !== undefined) return text
  throw badOption(
    'RINGHOLD_TOKEN has several lines or invalid characters; expected only the access token, such as rh_…',
  )
}

function addressMapOf(template: string | undefined): RingholdOptions['addressMap'] {
  if (template === undefined) return undefined
  const addressOf = parseAddressMap(template, 'RINGHOLD_ADDRESS_MAP')
  return ({ name }) => addressOf(name)
}

/**
 * Reads the TLS files, and returns a function that gives their current contents. As in the CLI, a client certificate
 * counts only together with its key.
 */
function tlsOf(ca: string | undefined, cert: string | undefined, key: string | undefined): Tls | undefined {
  const own =
    cert && key ? { cert: fileOf('RINGHOLD_TLS_CERT', cert), key: fileOf('RINGHOLD_TLS_KEY', key) } : undefined
  if (ca === undefined && own === undefined) return undefined
  let contents: TlsContents = { ...(ca && { ca: fileOf('RINGHOLD_TLS_CA', ca) }), ...own }
  // The application may change its working directory later.
  const absolute = (path: string | undefined) => path && process.getBuiltinModule('node:path').resolve(path)
  const paths = { ca: absolute(ca), ...(own && { cert: absolute(cert), key: absolute(key) }) }
  return () => {
    contents = renewedTls(paths, contents)
    return contents
  }
}

function fileOf(variable: string, path: string): Buffer {
  try {
    return process.getBuiltinModule('node:fs').readFileSync(path)
  } catch (error) {
    // A text that does not look like a path may be the private key itself.
    const shown = /^(?!.*-----|LS0tLS1|M[A-Za-z\d/]{63})[^\n+=]{1,200}$/.test(path)
      ? ` ${withoutCredentials(path)}`
      : ''
    const { code } = error as NodeJS.ErrnoException
    throw badOption(`cannot read the file${shown} (${code}); ${variable} must be the path of a PEM file`)
  }
}
