/**
 * `ringhold dump` and `ringhold restore` export and import a cache as JSON Lines, for a backup or to avoid a cold cache
 * after restarting the whole fleet.
 */
import type { Cache } from '@ringhold/sdk'
import { checkCacheName, highestLimits, RingholdError } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { errorCodeOf, exitCodes } from '../exit-code.ts'
import { entryOf, lineOf } from '../fleet/entry-document.ts'
import { type TextLine, textLinesOf } from '../fleet/text-lines.ts'
import { withCache } from '../fleet/with-cache.ts'
import { plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { progressBar, writeTo } from '../output/terminal.ts'
import type { Selection } from './keys.ts'

/** Maximum number of entries that are read or written concurrently, and the approximate limit on their total size. */
const inFlightMax = 64
const inFlightBytes = 33_554_432
/**
 * Maximum length of a dump line. JSON escaping can turn one byte into six characters, and the line also holds the key
 * and tags.
 */
const lineCharsMax = 7 * highestLimits.valueBytesMax
/** Maximum number of failed lines that `restore` reports individually. Further failures are only counted. */
const reportedLinesMax = 20

export function addDump(program: Command, shell: Shell): void {
  program
    .command('dump')
    .summary('export a cache to stdout as JSON Lines')
    .description(
      'Writes every entry of a cache to stdout, one JSON object per line. Use `ringhold restore` to load the backup.',
    )
    .option('--cache <name>', 'cache name', 'default')
    .option('--prefix <text>', 'export only keys that start with this prefix')
    .addHelpText('before', examples('ringhold dump > cache.jsonl', 'ringhold dump --cache sessions --prefix user:'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => dump(context, options)))
}

export function addRestore(program: Command, shell: Shell): void {
  program
    .command('restore')
    .summary('import a dump from stdin')
    .description(
      'Reads the output of `ringhold dump` from stdin and stores its entries. Lines that fail are reported and skipped, and the command then exits with code 1.',
    )
    .option('--cache <name>', 'cache name', 'default')
    .addHelpText('before', examples('ringhold restore < cache.jsonl'))
    .action((options: { cache: string }, command: Command) =>
      shell.run(command, (context) => restore(context, options.cache, process.stdin)),
    )
}

/** Writes a cache's entries to stdout. Entries that are deleted or expire during the dump are skipped. */
export async function dump(context: Context, { cache, prefix }: Selection): Promise<Report> {
  checkCacheName(cache)
  const entries = await withCache(context, cache, async (target) => {
    const bar = progressBar(context, await target.count({ prefix, timeoutMs: context.explicitTimeoutMs }))
    let written = 0
    // Entry sizes are unknown until they are read, so start with a small batch and size each batch from the previous
    // one.
    let batchSize = 4
    const write = async (keys: readonly string[]) => {
      const found = await Promise.all(keys.map((key) => target.getBytes(key)))
      const bytes = found.reduce((sum, entry) => sum + (entry?.value.length ?? 0), 1)
      batchSize = Math.min(inFlightMax, Math.ceil((inFlightBytes / bytes) * keys.length))
      for (const [at, entry] of found.entries()) {
        if (entry === undefined) continue
        await writeTo(context.terminal.stdout, `${lineOf(keys[at] as string, entry)}\n`)
        written++
      }
      bar?.increment(keys.length)
    }
    try {
      let keys: string[] = []
      for await (const key of target.keys({ prefix })) {
        if (keys.push(key) < batchSize) continue
        await write(keys)
        keys = []
      }
      await write(keys)
    } finally {
      bar?.stop()
    }
    return written
  })
  return { note: `dumped ${plural(entries, 'entry', 'entries')} from cache "${cache}"` }
}

/** Stores every entry of a dump file in a cache, and reports the lines that failed. */
export async function restore(context: Context, cache: string, file: AsyncIterable<Uint8Array>): Promise<Report> {
  checkCacheName(cache)
  const wrong: { line: number; code: string; detail: string }[] = []
  let stored = 0
  await withCache(context, cache, async (target) => {
    const store = async (line: TextLine) => {
      try {
        await storeLine(target, line)
        stored++
      } catch (error) {
        const code = errorCodeOf(error)
        if (code === undefined) throw error
        wrong.push({ line: line.number, code, detail: (error as Error).message })
      }
    }
    const inFlight = new Set<Promise<void>>()
    let chars = 0
    for await (const line of textLinesOf(file, lineCharsMax)) {
      const { length } = line.text ?? ''
      while (inFlight.size >= inFlightMax || (inFlight.size > 0 && chars + length > inFlightBytes))
        await Promise.race(inFlight)
      chars += length
      const storing = store(line).finally(() => {
        chars -= length
        inFlight.delete(storing)
      })
      inFlight.add(storing)
    }
    await Promise.all(inFlight)
  })
  wrong.sort((a, b) => a.line - b.line)
  const named = wrong.slice(0, reportedLinesMax)
  const notes = named.map(({ line, code, detail }) => `line ${line}: ${code}: ${detail}`)
  if (wrong.length > named.length) notes.push(`and ${plural(wrong.length - named.length, 'more line')}`)
  return {
    document: { cache, stored, failed: wrong.length, wrong: named },
    note: [...notes, `${plural(stored, 'entry', 'entries')} stored in cache "${cache}", ${wrong.length} failed`].join(
      '\n',
    ),
    ...(wrong.length > 0 && { exitCode: exitCodes.failure }),
  }
}

async function storeLine(target: Cache, { text }: TextLine): Promise<void> {
  if (text === undefined) {
    throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
      detail: `the line is longer than the limit of ${lineCharsMax} characters`,
    })
  }
  const { key, value, options } = entryOf(text)
  await target.set(key, value, options)
}
