/** `ringhold token` creates an access token, and the line that registers it in the nodes' token file. */
import { randomBytes } from 'node:crypto'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { appendedLine, decodeText } from '@ringhold/cache-node/internal/settings'
import { lineOf, TokenList } from '@ringhold/cache-node/internal/tokens'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Shell } from '../context.ts'
import type { Report } from '../output/report.ts'

interface TokenOptions {
  readonly file?: string
}

export function addToken(program: Command, shell: Shell): void {
  program
    .command('token')
    .summary('create an access token')
    .description(
      "Prints a new access token on stdout, and on stderr the line to add to the nodes' RINGHOLD_TOKENS file. The line contains only a hash, so the access token cannot be shown again. Without publish= and subscribe=, an access token that names no cache may subscribe to all channels with read, and publish with write.",
    )
    .argument('<name>', 'name of the client that will use the access token')
    .argument(
      '[permissions...]',
      'read, write or admin; CACHE:write limits one to a cache; publish=CHANNEL and subscribe=CHANNEL allow a channel, or with a final * all that start so; 500/s sets a rate limit in commands per second',
    )
    .option('--file <path>', 'append the line to this file instead of printing it')
    .addHelpText(
      'before',
      examples(
        'ringhold token shop write --file tokens',
        'ringhold token reports stock:read 500/s',
        "ringhold token billing 'subscribe=orders:*' publish=invoices",
      ),
    )
    .action((name: string, permissions: string[], options: TokenOptions, command: Command) =>
      shell.run(command, async () => newToken(name, permissions, options)),
    )
}

function newToken(name: string, permissions: readonly string[], { file }: TokenOptions): Report {
  const token = `rh_${randomBytes(32).toString('base64url')}`
  const line = usable(() => lineOf(name, token, permissions))
  if (file === undefined) return { document: { name, token, line }, text: token, note: line }
  const before = withFile(file, () => (existsSync(file) ? readFileSync(file) : Buffer.alloc(0)))
  const added = appendedLine(before, line)
  // Validate the file before appending to it, because one invalid line makes the nodes reject the whole file.
  usable(() => new TokenList(decodeText(Buffer.concat([before, added]))))
  withFile(file, () => appendFileSync(file, added, { mode: 0o600 }))
  const detail = `could not print the access token, and it cannot be shown again; remove the line of "${name}" from ${file}`
  return {
    document: { name, token, line, file },
    text: token,
    note: `added "${name}" to ${file}`,
    errorIfUnprinted: new RingholdError('RINGHOLD_FILE_FAILED', { detail }),
  }
}

function withFile<T>(file: string, access: () => T): T {
  try {
    return access()
  } catch (cause) {
    const detail = `cannot update --file ${file} (${(cause as NodeJS.ErrnoException).code}); use a writable file in an existing directory`
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail, cause })
  }
}

function usable<T>(make: () => T): T {
  try {
    return make()
  } catch (error) {
    if (!(error instanceof RingholdError)) throw error
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: error.facts.detail ?? error.message })
  }
}
