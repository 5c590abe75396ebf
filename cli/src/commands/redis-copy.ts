/** `ringhold import` copies a Redis database into a cache, and `ringhold export` copies a cache into one. */
import { type Command, Option } from 'commander'
import { examples } from '../arguments.ts'
import type { Shell } from '../context.ts'
import type { CopyOptions } from '../redis-copy/copy-run.ts'

export function addImport(program: Command, shell: Shell): void {
  const command = program
    .command('import')
    .summary('copy a Redis or Valkey database into a cache')
    .description(
      'Copies the strings, hashes, sets and sorted sets of a Redis database or cluster with their TTLs. It never writes to Redis, and keeps the keys that the cache already has. A key that a running application deletes, first in Redis and then in Ringhold, stays deleted. It exits with code 1 if a key fails or the fleet evicts entries.',
    )
    .addOption(
      new Option(
        '--values <kind>',
        'whether the SDK reads strings that hold JSON as parsed values or as text; required if the keys hold JSON',
      ).choices(['json', 'text']),
    )
    .addHelpText(
      'before',
      examples(
        'ringhold import redis://127.0.0.1:6379 --dry-run',
        'ringhold import redis://127.0.0.1:6379/1 --values text',
        "ringhold import redis://127.0.0.1:6379 --cache sessions --prefix sess: --new-prefix '' --values json",
      ),
    )
  addCopy(command, shell, 'import')
}

export function addExport(program: Command, shell: Shell): void {
  const command = program
    .command('export')
    .summary('copy a cache into a Redis or Valkey database')
    .description(
      'Copies the entries of a cache with their TTLs, but without their tags, and keeps the keys that Redis already has. It leaves out and reports what a Redis client would misread: stale values, cached misses, locks, limiters, shortened keys and values with type tags. It exits with code 1 for the last two, and if a key fails or Redis evicts keys.',
    )
    .addHelpText(
      'before',
      examples(
        'ringhold export redis://127.0.0.1:6379 --dry-run',
        'ringhold export redis://127.0.0.1:6379 --cache sessions --new-prefix sess:',
      ),
    )
  addCopy(command, shell, 'export')
}

function addCopy(command: Command, shell: Shell, direction: 'import' | 'export'): void {
  command
    .argument(
      '<url>',
      'redis://[user[:password]@]host[:port][/database] or rediss://…; $REDISCLI_AUTH can hold the password',
    )
    .option('--cache <name>', 'cache name (default: "default" for database 0, "db1" for database 1, and so on)')
    .option('--prefix <text>', 'copy only keys that start with this prefix')
    .option('--new-prefix <text>', 'replace --prefix with this text, which may be empty')
    .option('--dry-run', 'write nothing, and report the types, the keys that would fail, and their size')
    .option('--redis-ca <file>', "PEM file of the certificate authority (CA) of Redis' certificate")
    .option('--redis-cert <file>', 'PEM file of a client certificate for Redis')
    .option('--redis-key <file>', "PEM file of that certificate's private key")
    .action((url: string, options: CopyOptions) =>
      shell.run(command, async (context) => {
        // The imports are lazy, because they would slow down the start of every command.
        const { runCopy } = await import('../redis-copy/copy-run.ts')
        const { copyReportOf } = await import('../redis-copy/copy-report.ts')
        const copy =
          direction === 'import'
            ? (await import('../redis-copy/import-keys.ts')).importKeys
            : (await import('../redis-copy/export-keys.ts')).exportKeys
        return copyReportOf(direction, await runCopy(context, url, options, copy))
      }),
    )
}
