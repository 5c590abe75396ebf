/** `ringhold restore` loads a backup file, or reads the output of `ringhold dump` from stdin. */
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples, repeated } from '../arguments.ts'
import { loadBackup, loadedText, openBackup, problemLines } from '../backup/load.ts'
import { loadDump } from '../backup/load-dump.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import type { Report } from '../output/report.ts'
import { readableStdin } from '../stdin.ts'

interface RestoreOptions {
  readonly cache?: readonly string[]
  readonly overwrite?: boolean
}

export function addRestore(program: Command, shell: Shell): void {
  program
    .command('restore')
    .summary('load a backup file, or a dump from stdin')
    .description(
      'Verifies a file from `ringhold backup` and then stores its entries, except those that have expired or whose keys exist. Without a file, it reads the output of `ringhold dump` from stdin into one cache, and overwrites existing keys. Entries that fail are reported and skipped, and the command then exits with code 1.',
    )
    .argument('[file]', 'backup file to load')
    .option(
      '--cache <name>',
      'with a file: restore only this cache; can be repeated. With stdin: the cache to write to (default: "default")',
      repeated,
    )
    .option('--overwrite', 'with a file: replace the values of keys that exist')
    .addHelpText(
      'before',
      examples(
        'ringhold restore fleet.jsonl.gz',
        'ringhold restore fleet.jsonl.gz --cache sessions --overwrite',
        'ringhold restore < cache.jsonl',
      ),
    )
    .action((file: string | undefined, options: RestoreOptions, command: Command) =>
      shell.run(command, (context) =>
        file === undefined || file === '-' ? restoreDump(context, options) : restoreBackup(context, file, options),
      ),
    )
}

async function restoreBackup(context: Context, file: string, { cache, overwrite }: RestoreOptions): Promise<Report> {
  for (const name of cache ?? []) checkCacheName(name)
  const backup = await openBackup(context, file)
  try {
    const loaded = await loadBackup(context, backup, { fleet: context, caches: cache, overwrite })
    const note = problemLines(loaded).join('\n')
    return {
      document: loaded,
      text: loadedText(loaded),
      ...(note !== '' && { note }),
      ...(loaded.failed > 0 && { exitCode: exitCodes.failure }),
    }
  } finally {
    await backup.close()
  }
}

async function restoreDump(context: Context, { cache, overwrite }: RestoreOptions): Promise<Report> {
  if (overwrite) {
    const detail = '--overwrite needs a backup file; a dump from stdin always overwrites existing keys'
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
  }
  if (process.stdin.isTTY)
    context.terminal.stderr.write('Reading a dump from the terminal. To load a backup, run: ringhold restore <file>\n')
  return loadDump(context, cache?.at(-1) ?? 'default', readableStdin())
}
