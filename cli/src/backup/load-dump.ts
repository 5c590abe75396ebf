/** Stores the lines of a dump in one cache. Unlike a backup file, a dump has no header or checksum to verify. */

import type { Cache } from '@ringhold/sdk'
import { checkCacheName, highestLimits, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Context } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { badLine, type DumpEntry, entryOf } from '../fleet/entry-document.ts'
import { type TextLine, textLinesOf } from '../fleet/text-lines.ts'
import { withCache } from '../fleet/with-cache.ts'
import { messageOf } from '../output/advice.ts'
import { plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { fieldsOf, formatName, isGzip } from './backup-format.ts'
import { isRefusal, reportedMax } from './load.ts'
import { incomplete, Pipeline } from './pipeline.ts'

/**
 * Maximum length of a dump line. JSON escaping can turn one byte into six characters, and the line also holds the key
 * and tags.
 */
const lineCharsMax = 7 * highestLimits.valueBytesMax

/**
 * Stores every entry of a dump, and reports the lines that failed. Rejects with RINGHOLD_INCOMPLETE if the fleet stays
 * unavailable, because that is not a fault of any line.
 */
export async function loadDump(context: Context, cache: string, input: AsyncIterable<Uint8Array>): Promise<Report> {
  checkCacheName(cache)
  const wrong = new FirstLines<{ line: number; code: string; detail: string }>()
  const warnings = new FirstLines<{ line: number; detail: string }>()
  const counts = { stored: 0, expired: 0 }
  const refuse = (line: number, error: unknown) => {
    if (!isRefusal(error)) throw error
    wrong.add({ line, code: error.code, detail: messageOf(error) })
  }
  await withCache(context, cache, async (target) => {
    const pipeline = new Pipeline(context.convergenceTimeoutMs)
    const writes = new Map<string, Promise<void>>()
    const store = async (line: number, entry: DumpEntry, earlier: Promise<void> | undefined) => {
      // Wait for any earlier write of the same key, so that the key's last line wins even if that write is retried.
      await earlier
      try {
        counts[(await pipeline.retrying(() => write(target, entry))) ? 'stored' : 'expired']++
      } catch (error) {
        refuse(line, error)
      }
    }
    const begin = (line: TextLine) => {
      const entry = parse(line, cache)
      for (const detail of entry.warnings) warnings.add({ line: line.number, detail })
      const storing = store(line.number, entry, writes.get(entry.key)).finally(() => {
        if (writes.get(entry.key) === storing) writes.delete(entry.key)
      })
      writes.set(entry.key, storing)
      pipeline.add(storing, entry.value.length)
    }
    try {
      for await (const line of textLinesOf(uncompressed(input), lineCharsMax)) {
        if (line.number === 1 && fieldsOf(line.text ?? '').format === formatName) throw notADump('a backup')
        if (pipeline.isBlocked) await pipeline.ready()
        try {
          begin(line)
        } catch (error) {
          refuse(line.number, error)
        }
      }
      await pipeline.finish()
    } catch (error) {
      throw incomplete(error, `the restore stopped after storing ${plural(counts.stored, 'entry', 'entries')}`)
    }
  })
  const { stored, expired } = counts
  const summary = `${plural(stored, 'entry', 'entries')} stored in cache "${cache}", ${expired > 0 ? `${expired} expired, ` : ''}${wrong.count} failed`
  return {
    document: { cache, stored, expired, failed: wrong.count, wrong: wrong.first, warnings: warnings.first },
    note: [
      ...warnings.text(({ detail }) => `warning: ${detail}`, 'more warning'),
      ...wrong.text(({ code, detail }) => `${code}: ${detail}`, 'more line'),
      summary,
    ].join('\n'),
    ...(wrong.count > 0 && { exitCode: exitCodes.failure }),
  }
}

function parse({ text, isMalformed }: TextLine, cache: string): DumpEntry {
  if (isMalformed)
    throw badLine(
      'the line is not valid UTF-8 or UTF-16',
      'Convert the file to UTF-8, for example with: iconv -f latin1 -t utf-8 FILE',
    )
  if (text !== undefined) return entryOf(text, cache)
  const detail = `the line is longer than the limit of ${lineCharsMax} characters`
  throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}

/** Stores an entry, and returns false if it has expired. An entry without any expiry gets the cache's default TTL. */
async function write(target: Cache, entry: DumpEntry): Promise<boolean> {
  const { key, value, contentType, tags, ttlMs, expiresAt } = entry
  if (expiresAt !== undefined) return (await target.importEntry(key, entry)) !== undefined
  await target.set(key, value, { contentType, tags, ttlMs })
  return true
}

/** Passes the input on, unless it is compressed. Compressed data would otherwise give thousands of invalid lines. */
async function* uncompressed(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let isFirst = true
  for await (const chunk of input) {
    if (isFirst && isGzip(chunk)) throw notADump('compressed')
    isFirst = false
    yield chunk
  }
}

function notADump(what: 'a backup' | 'compressed'): RingholdError {
  const unpack = what === 'compressed' ? ', and unpack a compressed dump with gunzip' : ''
  const detail = `stdin is ${what}; load a backup with \`ringhold restore FILE\`, without "<"${unpack}`
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}

/** Counts the failures or warnings of an import, and keeps those with the lowest line numbers for the report. */
class FirstLines<Finding extends { readonly line: number }> {
  count = 0
  readonly first: Finding[] = []

  add(finding: Finding): void {
    this.count++
    this.first.push(finding)
    this.first.sort((a, b) => a.line - b.line).splice(reportedMax)
  }

  text(describe: (finding: Finding) => string, noun: string): string[] {
    const lines = this.first.map((finding) => `line ${finding.line}: ${describe(finding)}`)
    return this.count > lines.length ? [...lines, `and ${plural(this.count - lines.length, noun)}`] : lines
  }
}
