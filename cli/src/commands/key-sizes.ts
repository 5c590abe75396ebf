/** `ringhold keys --biggest` and `--by-prefix` show what fills a fleet's memory. */
import type { KeyUsage } from '@ringhold/cache-node/internal/key-sizes'
import type { Context } from '../context.ts'
import { gatherKeySizes, type KeySizes, type KeySizesQuery, keySizesNotes } from '../diagnosis/key-sizes.ts'
import { exitCodes } from '../exit-code.ts'
import { bytesText, countText, durationText, percentText, plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { printable } from '../output/terminal.ts'

const keyColumns = [
  { title: 'BYTES', align: 'right' },
  { title: 'TTL', align: 'right' },
  { title: 'CACHE' },
  { title: 'KEY' },
] as const

const prefixColumns = [
  { title: 'BYTES', align: 'right' },
  { title: 'SHARE', align: 'right' },
  { title: 'KEYS', align: 'right' },
  { title: 'NO TTL', align: 'right' },
  { title: 'CACHE' },
  { title: 'PREFIX' },
] as const

export async function showKeySizes({ seeds, requestOptions }: Context, query: KeySizesQuery): Promise<Report> {
  const sizes = await gatherKeySizes(seeds, requestOptions, query)
  const notes = keySizesNotes(sizes)
  return {
    document: sizes,
    text: sizes.total.keys === 0 ? 'No keys were found.' : textOf(sizes, query),
    ...(notes.length > 0 && { note: notes.join('\n') }),
    exitCode: sizes.coverage === 1 && sizes.missing.length === 0 ? exitCodes.ok : exitCodes.degraded,
  }
}

function textOf(sizes: KeySizes, query: KeySizesQuery): string {
  const { keys, bytes } = sizes.total
  return [
    ...(query.biggest > 0 ? [keyTable(sizes)] : []),
    ...(query.prefixes > 0 ? [prefixTable(sizes, query.prefix ?? '')] : []),
    `Total: ${bytesText(bytes)} in ${plural(keys, 'key')}, without replicas.`,
  ].join('\n\n')
}

function keyTable({ biggest }: KeySizes): string {
  const rows = biggest.map(({ cache, key, bytes, ttlMs }) => [
    bytesText(bytes),
    ttlMs === undefined ? 'none' : durationText(Math.ceil(ttlMs / 1_000) * 1_000),
    cache,
    printable(key),
  ])
  return tableOf(keyColumns, rows)
}

function prefixTable({ prefixes, otherPrefixes, total }: KeySizes, selected: string): string {
  const cellsOf = ({ keys, bytes, keysWithoutTtl }: KeyUsage): string[] => [
    bytesText(bytes),
    percentText(bytes / total.bytes),
    countText(keys),
    percentText(keysWithoutTtl / keys),
  ]
  const none = selected === '' ? '(no prefix)' : '(no further prefix)'
  const rows = prefixes.map((row) => [
    ...cellsOf(row),
    row.cache,
    row.prefix === selected ? none : printable(row.prefix),
  ])
  if (otherPrefixes.keys > 0) rows.push([...cellsOf(otherPrefixes), '-', '(other prefixes)'])
  return tableOf(prefixColumns, rows)
}
