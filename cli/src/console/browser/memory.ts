/** The view that answers "What fills the memory?". It scans every key, so it does that only on request. */
import type { FleetKeySizes } from '../../diagnosis/key-sizes.ts'
import { bytesText, percentText, plural } from '../../output/format.ts'
import { el, field, setText } from './elements.ts'
import { timeText } from './entry-form.ts'
import { keyButton, keysLink } from './key-links.ts'
import type { Live } from './live.ts'
import { filterInput, type QuestionView, questionView } from './question.ts'
import { numberColumn, shareColumn, Table, textColumn } from './table.ts'

type BigKey = FleetKeySizes['biggest'][number]
type PrefixRow = FleetKeySizes['prefixes'][number] & {
  readonly share: number
  /** Whether the row has the keys without a further prefix, which cannot be broken down. */
  readonly isRest: boolean
}

export function memory(live: Live): QuestionView {
  const cache = filterInput('cache', 'all caches')
  const prefix = filterInput('prefix', 'all keys')
  const prefixes = prefixTable((row) => {
    cache.value = row.cache
    prefix.value = row.prefix
    view.ask()
  })
  const others = el('p', { class: 'quiet' })
  prefixes.element.prepend(el('h2', {}, 'Largest prefixes'))
  prefixes.element.append(others)
  const biggest = biggestTable()
  biggest.element.prepend(el('h2', {}, 'Largest keys'))
  const view = questionView(live, {
    question: 'memory',
    fields: [field('Cache', cache), field('Key prefix', prefix)],
    inputs: { cache, prefix },
    action: 'Scan',
    idleText: 'Select Scan to find the largest prefixes and keys. The nodes visit every key, but transfer no values.',
    loadingText: 'Scanning the keys …',
    parts: [prefixes, biggest].map(({ element }) => el('div', { class: 'part' }, element)),
    show: (sizes, query) => {
      const { total, otherPrefixes: rest } = sizes
      prefixes.update(
        sizes.prefixes.map((row) => ({ ...row, share: row.bytes / total.bytes, isRest: row.prefix === query.prefix })),
      )
      biggest.update(sizes.biggest)
      const restText =
        rest.keys > 0 ? ` Other prefixes have ${plural(rest.keys, 'key')} with ${bytesText(rest.bytes)}.` : ''
      setText(others, `Select a prefix to break it down further.${restText}`)
      return total.keys === 0
        ? 'Found no keys.'
        : `Found ${plural(total.keys, 'key')} with ${bytesText(total.bytes)}, not counting replicas.`
    },
  })
  return view
}

function prefixTable(select: (row: PrefixRow) => void): Table<PrefixRow> {
  return new Table<PrefixRow>({
    label: 'Largest prefixes',
    class: 'stacked',
    keyOf: ({ cache, prefix, isRest }) => `${isRest}/${cache}/${prefix}`,
    columns: [
      {
        title: 'Prefix',
        class: 'medium',
        value: ({ prefix }) => prefix,
        create: (row) =>
          row.isRest
            ? el('i', {}, row.prefix === '' ? 'no prefix' : 'no further prefix')
            : keyButton(row.prefix, () => select(row)),
      },
      textColumn('Cache', ({ cache }) => cache),
      numberColumn('Keys', ({ keys }) => keys),
      numberColumn('Keys without TTL', ({ keys, keysWithoutTtl }) => keysWithoutTtl / keys, percentText),
      numberColumn('Size', ({ bytes }) => bytes, bytesText),
      shareColumn('Share of size', ({ share }) => share),
    ],
  })
}

function biggestTable(): Table<BigKey> {
  return new Table<BigKey>({
    label: 'Largest keys',
    class: 'stacked',
    keyOf: ({ cache, key }) => `${cache}/${key}`,
    columns: [
      { title: 'Key', class: 'wide', value: ({ key }) => key, create: (row) => keysLink(row) },
      textColumn('Cache', ({ cache }) => cache),
      numberColumn('TTL', ({ ttlMs = Number.POSITIVE_INFINITY }) => ttlMs, timeText),
      numberColumn('Size', ({ bytes }) => bytes, bytesText),
    ],
  })
}
