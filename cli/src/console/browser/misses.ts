/** The view that answers "Why is my hit ratio low?", as `ringhold misses` does. */

import { causeTitles, missCauses } from '../../diagnosis/miss-causes.ts'
import { type MissGroup, noPrefixText, type PrefixMisses } from '../../diagnosis/miss-prefixes.ts'
import type { CacheMisses } from '../../diagnosis/misses.ts'
import { countText, percentText } from '../../output/format.ts'
import { nameText } from '../name-text.ts'
import { el, field, setText } from './elements.ts'
import { timeText } from './entry-form.ts'
import { keysLink } from './key-links.ts'
import type { Live } from './live.ts'
import { filterInput, type QuestionView, questionView } from './question.ts'
import { numberColumn, shareColumn, Table, type TableColumn, textColumn } from './table.ts'

/** The row of all other keys has no prefix. */
type PrefixRow = MissGroup & Partial<PrefixMisses>

const legend =
  '“Stale” is the share of the reads that found a stale value, which counts as a hit. The four causes are shares of the misses. “Deleted” includes invalidated keys, and “Unknown” keys were never written or are no longer remembered.'

export function misses(live: Live): QuestionView {
  const cache = filterInput('cache', 'all caches')
  const caches = cacheTable((name) => {
    cache.value = name
    view.ask()
  })
  caches.element.append(el('p', { class: 'quiet' }, legend))
  const prefixes = prefixTable()
  const remark = el('p', { class: 'quiet' })
  const prefixPart = el('div', { class: 'part' }, el('h2', {}, 'Prefixes that miss most'), prefixes.element, remark)
  const view = questionView(live, {
    question: 'misses',
    fields: [field('Cache', cache)],
    inputs: { cache },
    action: 'Refresh',
    loadingText: 'Loading the recent misses …',
    parts: [caches.element, prefixPart],
    show: (answer) => {
      const { prefixes: rows = [], otherPrefixes: other } = answer.caches[0] ?? {}
      caches.update(answer.caches)
      prefixes.update(rows.length > 0 && other !== undefined ? [...rows, other] : rows)
      prefixPart.hidden = rows.length === 0 && other === undefined
      setText(remark, rows.length === 0 ? noPrefixText : 'The figures are estimated from a sample of the misses.')
      return answer.caches.length === 0
        ? 'Found no recent reads.'
        : `Showing the reads of the last ${timeText(answer.windowMs)}.`
    },
  })
  return view
}

function cacheTable(select: (cache: string) => void): Table<CacheMisses> {
  return new Table<CacheMisses>({
    label: 'Misses by cause',
    class: 'stacked fitted',
    keyOf: ({ name }) => name,
    columns: [
      { title: 'Cache', value: ({ name }) => name, create: ({ name }) => keysLink({ cache: name }) },
      numberColumn('Hit ratio', ({ hitRatio }) => hitRatio, percentText),
      numberColumn('Stale', ({ staleRatio }) => staleRatio || undefined, percentText),
      numberColumn('Misses', ({ misses }) => misses, countText),
      ...missCauses.map((cause) =>
        shareColumn<CacheMisses>(causeTitles[cause], ({ shares }) => shares[cause] || undefined),
      ),
      adviceColumn(select),
    ],
  })
}

function adviceColumn(select: (cache: string) => void): TableColumn<CacheMisses> {
  const textOf = ({ advice, misses }: CacheMisses) =>
    advice ?? (misses === 0 ? 'This cache has no misses.' : 'This cache is healthy.')
  return {
    title: 'What would help',
    class: 'wide small',
    value: textOf,
    update: (cell, row) => {
      const { name, misses, prefixes } = row
      const attributes = { type: 'button', class: 'plain link', 'aria-label': `Show prefixes of ${name}` }
      const button = el('button', { ...attributes, click: () => select(name) }, 'Show prefixes')
      cell.replaceChildren(textOf(row), ...(misses > 0 && prefixes === undefined ? [' ', button] : []))
    },
  }
}

function prefixTable(): Table<PrefixRow> {
  return new Table<PrefixRow>({
    label: 'Prefixes that miss most',
    class: 'stacked fitted',
    keyOf: ({ prefix = '' }) => prefix,
    columns: [
      {
        title: 'Prefix',
        class: 'medium',
        value: ({ prefix }) => prefix,
        create: ({ prefix }) => (prefix === undefined ? el('i', {}, 'other') : el('code', {}, nameText(prefix))),
      },
      shareColumn('Share', ({ share }) => share, 'slim'),
      numberColumn('Misses', ({ misses }) => misses, countText, 'slim'),
      textColumn('Main cause', ({ mainCause }) => causeTitles[mainCause]),
      textColumn('What would help', ({ advice = '–' }) => advice, 'sentences small'),
    ],
  })
}
