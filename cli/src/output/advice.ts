/** Words an error's advice for users of the CLI, who set flags and variables instead of the SDK's options. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'

const cliTerms = [
  ['`nodes`', '--seeds or RINGHOLD_NODES'],
  ['`timeoutMs`', '--timeout'],
  ['`tls.ca`', 'RINGHOLD_TLS_CA'],
  ['`tls.cert`', 'RINGHOLD_TLS_CERT'],
  ['`tls.key`', 'RINGHOLD_TLS_KEY'],
  // The CLI accepts the largest values, and does not show the results of a multi-key call.
  [' and of the client (`valueBytesMax`)', ''],
  [' `failures` lists the keys that failed.', ''],
] as const

/** Returns an error's message. Only its advice is reworded, because the rest may quote the user's text. */
export function messageOf(error: Error): string {
  if (!(error instanceof RingholdError) || !error.message.endsWith(error.advice)) return error.message
  const advice = cliTerms.reduce((text, [option, term]) => text.replace(option, term), error.advice)
  return error.message.slice(0, -error.advice.length) + advice
}
