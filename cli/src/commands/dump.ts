/** `ringhold dump` and `ringhold restore`: a cache as lines of JSON, so that a whole fleet can be restarted without starting cold. */
import type { Cache } from '@ringhold/sdk'
import { checkCacheName, highestLimits, RingholdError } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import type { Context, Shell } from '../context.ts'
import { errorCodeOf, exitCodes } from '../exit-code.ts'
import { entryOf, lineOf } from '../fleet/entry-document.ts'
import { type TextLine, textLinesOf } from '../fleet/text-lines.ts'
import { withCache } from '../fleet/with-cache.ts'
import { examples } from '../output/examples.ts'
import { plural } from '../output/figures.ts'
import { progressBar } from '../output/progress.ts'
import type { Report } from '../output/report.ts'
import { writeTo } from '../output/write.ts'
import type { Selection } from './keys.ts'

/** Entries that are read or written at a time, and about how many bytes of them. */
const atOnceMax = 64
const bytesAtOnce = 33_554_432
/** A character may take six on its line, and key and tags stand there, too. */
const lineCharsMax = 7 * highestLimits.valueBytesMax
/** So many wrong lines are named; the rest is counted. */
const namedMax = 20

export function addDump(program: Command, shell: Shell): void {
  program
    .command('dump')
    .summary('write a cache to stdout')
    .description('Writes the entries of a cache to stdout, each as a line of JSON, for `ringhold restore`.')
    .option('--cache <name>', 'the cache', 'default')
    .option('--prefix <text>', 'only keys that begin with it')
    .addHelpText('before', examples('ringhold dump > cache.jsonl', 'ringhold dump --cache sessions --prefix user:'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => dump(context, options)))
}

export function addRestore(program: Command, shell: Shell): void {
  program
    .command('restore')
    .summary('store what dump wrote')
    .description(
      'Stores the lines of stdin, as `ringhold dump` writes them. A wrong line is named and keeps no other from being stored.',
    )
    .option('--cache <name>', 'the cache', 'default')
    .addHelpText('before', examples('ringhold restore < cache.jsonl'))
    .action((options: { cache: string }, command: Command) =>
      shell.run(command, (context) => restore(context, options.cache, process.stdin)),
    )
}

/** dump writes what is there; what is deleted or expires meanwhile is left out. */
export async function dump(context: Context, { cache, prefix }: Selection): Promise<Report> {
  checkCacheName(cache)
  const entries = await withCache(context, cache, async (target) => {
    const bar = progressBar(context, await target.count({ prefix, timeoutMs: context.givenTimeoutMs }))
    let written = 0
    // How large entries are shows when they have come: the next ones will be like them.
    let atOnce = 4
    const write = async (keys: readonly string[]) => {
      const found = await Promise.all(keys.map((key) => target.getBytes(key)))
      const bytes = found.reduce((sum, entry) => sum + (entry?.value.length ?? 0), 1)
      atOnce = Math.min(atOnceMax, Math.ceil((bytesAtOnce / bytes) * keys.length))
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
        if (keys.push(key) < atOnce) continue
        await write(keys)
        keys = []
      }
      await write(keys)
    } finally {
      bar?.stop()
    }
    return written
  })
  return { note: `${plural(entries, 'entry', 'entries')} of ${cache}` }
}

/** restore stores the entries of a file. */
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
    const underWay = new Set<Promise<void>>()
    let chars = 0
    for await (const line of textLinesOf(file, lineCharsMax)) {
      const { length } = line.text ?? ''
      while (underWay.size >= atOnceMax || (underWay.size > 0 && chars + length > bytesAtOnce))
        await Promise.race(underWay)
      chars += length
      const storing = store(line).finally(() => {
        chars -= length
        underWay.delete(storing)
      })
      underWay.add(storing)
    }
    await Promise.all(underWay)
  })
  wrong.sort((a, b) => a.line - b.line)
  const named = wrong.slice(0, namedMax)
  const notes = named.map(({ line, code, detail }) => `line ${line}: ${code}: ${detail}`)
  if (wrong.length > named.length) notes.push(`and ${plural(wrong.length - named.length, 'more line')}`)
  return {
    document: { cache, stored, failed: wrong.length, wrong: named },
    note: [...notes, `${plural(stored, 'entry', 'entries')} stored in ${cache}, ${wrong.length} failed`].join('\n'),
    ...(wrong.length > 0 && { exitCode: exitCodes.failure }),
  }
}

async function storeLine(target: Cache, { text }: TextLine): Promise<void> {
  if (text === undefined) {
    throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail: `it has more than ${lineCharsMax} characters` })
  }
  const { key, value, options } = entryOf(text)
  await target.set(key, value, options)
}
