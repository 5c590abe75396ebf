/** `ringhold backup` saves all caches of a fleet to a file that `ringhold restore` loads. */
import { existsSync } from 'node:fs'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples, repeated } from '../arguments.ts'
import { saveBackup, savedText } from '../backup/save.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { StopSignals } from '../local-fleet/stop-signals.ts'
import { errorLine, type Report } from '../output/report.ts'

interface BackupOptions {
  readonly cache?: readonly string[]
  /** Whether an earlier file may be replaced. False with `--no-overwrite`. */
  readonly overwrite: boolean
}

export function addBackup(program: Command, shell: Shell): void {
  program
    .command('backup')
    .summary('save all caches to a file')
    .description(
      'Saves the entries of a running fleet with their content types, tags and expiry times. The file is compressed, is readable only by its owner, and replaces an earlier file only when it is complete. Use `ringhold restore <file>` to load it. A backup does not know of later deletes, so a restore brings those entries back.',
    )
    .argument('<file>', 'backup file to write')
    .option('--cache <name>', 'save only this cache; can be repeated (default: all caches)', repeated)
    .option('--no-overwrite', 'fail if the file exists')
    .addHelpText(
      'before',
      examples('ringhold backup fleet.jsonl.gz', 'ringhold backup logins.jsonl.gz --cache sessions --cache codes'),
    )
    .action((file: string, options: BackupOptions, command: Command) =>
      shell.run(command, (context) => backup(context, file, options)),
    )
}

async function backup(context: Context, file: string, { cache: caches, overwrite }: BackupOptions): Promise<Report> {
  for (const cache of caches ?? []) checkCacheName(cache)
  if (file === '' || file === '-') {
    const detail = `a backup needs a file name, not ${JSON.stringify(file)}; \`ringhold dump\` writes a cache to stdout`
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
  }
  if (!overwrite && existsSync(file)) {
    const detail = `${JSON.stringify(file)} exists, and --no-overwrite keeps it; restore or delete that backup first`
    throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
  }
  const stop = new StopSignals()
  // Exit at once, because the backup may be waiting for a node that does not respond. An exit handler removes the
  // temporary file.
  void stop.received().then(() => {
    const detail = 'the backup was interrupted, and no file was written'
    context.terminal.stderr.write(errorLine(new RingholdError('RINGHOLD_INCOMPLETE', { detail })))
    process.exit(exitCodes.failure)
  })
  try {
    const saved = await saveBackup(context, file, { fleet: context, caches, signal: stop.signal })
    const note = saved.warnings.map((warning) => `warning: ${warning}`).join('\n')
    return { document: saved, text: savedText(saved), ...(note !== '' && { note }) }
  } finally {
    stop.dispose()
  }
}
