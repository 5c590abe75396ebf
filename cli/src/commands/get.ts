/** `ringhold get` writes a value's raw bytes to stdout, or the fields of a hash as JSON. */
import { checkCacheName, checkKey, hashJsonOf, hashType, RingholdError, readHashFields } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { documentOf } from '../fleet/entry-document.ts'
import { withCache } from '../fleet/with-cache.ts'
import type { Report } from '../output/report.ts'
import { notFoundReport } from '../output/report.ts'

export function addGet(program: Command, shell: Shell): void {
  program
    .command('get')
    .summary("print a key's value")
    .description(
      "Writes a key's value to stdout unchanged, without a trailing newline. A Redis hash is written as a JSON object. On a terminal, control characters are escaped. Exits with code 3 if the key does not exist.",
    )
    .argument('<key>')
    .option('--cache <name>', 'cache name', 'default')
    .option('--node <name>', "read this node's local copy instead of the coordinator's")
    .addHelpText('before', examples('ringhold get user:42', 'ringhold get logo --cache images > logo.png'))
    .action((key: string, options: GetOptions, command: Command) =>
      shell.run(command, (context) => getValue(context, key, options)),
    )
}

interface GetOptions {
  readonly cache: string
  readonly node?: string
}

/** Reads one key from its coordinator, or from the node given with `--node`. */
export async function getValue(context: Context, key: string, { cache, node }: GetOptions): Promise<Report> {
  checkKey(key)
  checkCacheName(cache)
  const entry = await withCache(context, cache, (target) => target.getBytes(key, { node }))
  if (entry) {
    const document = { cache, key, found: true, ...documentOf(entry), node, role: entry.role }
    if (entry.contentType !== hashType) return { document, text: entry.value }
    const fields = readHashFields(entry.value)
    const detail = `the value has the content type ${hashType}, but is not a valid hash; \`ringhold dump\` shows its bytes`
    if (fields === undefined) throw new RingholdError('RINGHOLD_NOT_A_HASH', { detail })
    const json = hashJsonOf(fields)
    return { document: { ...document, fields: JSON.parse(json) }, text: Buffer.from(json) }
  }
  const absent = { cache, key, found: false, node }
  return notFoundReport(absent)
}
