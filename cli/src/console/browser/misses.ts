/** The view that answers "Why is my hit ratio low?", as `ringhold misses` does. */
import type { CacheMisses, MissCause } from '../../diagnosis/misses.ts'
import { countText, percentText } from '../../output/format.ts'
import { el, field } from './elements.ts'
import { timeText } from './entry-form.ts'
import { keysLink } from './key-links.ts'
import type { Live } from './live.ts'
import { filterInput, type QuestionView, questionView } from './question.ts'
import { numberColumn, shareColumn, Table, textColumn } from './table.ts'

const causes: readonly (readonly [MissCause, title: string])[] = [
  ['evicted', 'Evicted'],
  ['expired', 'Expired'],
  ['deleted', 'Deleted'],
  ['never', 'Unknown'],
]

const legend =
  'The four causes are shares of the misses. “Deleted” includes invalidated keys, and “Unknown” keys were never written or are no longer remembered.'

export function misses(live: Live): QuestionView {
  const cache = filterInput('cache', 'all caches')
  const table = new Table<CacheMisses>({
    label: 'Misses by cause',
    class: 'stacked',
    keyOf: ({ name }) => name,
    columns: [
      { title: 'Cache', value: ({ name }) => name, create: ({ name }) => keysLink({ cache: name }) },
      numberColumn('Hit ratio', ({ hitRatio }) => hitRatio, percentText, 'slim'),
      numberColumn('Misses', ({ misses }) => misses, countText, 'slim'),
      ...causes.map(([cause, title]) =>
        shareColumn<CacheMisses>(title, ({ shares }) => shares[cause] || undefined, 'slim'),
      ),
      textColumn('What would help', ({ advice = 'This cache has no misses.' }) => advice, 'wide small'),
    ],
  })
  table.element.append(el('p', { class: 'quiet' }, legend))
  return questionView(live, {
    question: 'misses',
    fields: [field('Cache', cache)],
    query: () => ({ cache: cache.value }),
    action: 'Refresh',
    loadingText: 'Loading the recent misses …',
    parts: [table.element],
    show: ({ caches, windowMs }) => {
      table.update(caches)
      return caches.length === 0 ? 'Found no recent reads.' : `Showing the reads of the last ${timeText(windowMs)}.`
    },
  })
}
