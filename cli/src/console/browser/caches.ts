/** The Caches view: the fleet-wide keys, memory, hit ratio and settings of each cache, as in `ringhold caches`. */
import { type CacheTotal, settingsText } from '../../fleet/cache-totals.ts'
import { bytesText, countText, percentText } from '../../output/format.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { type Component, el, setText } from './elements.ts'
import { keysLink } from './key-links.ts'
import type { Live } from './live.ts'
import { presentOf } from './sums.ts'
import { numberColumn, Table, textColumn } from './table.ts'

export function caches(live: Live): Component<FleetSnapshot> {
  const table = new Table<CacheTotal>({
    label: 'Caches',
    class: 'stacked',
    keyOf: ({ name }) => name,
    columns: [
      { title: 'Cache', value: ({ name }) => name, create: ({ name }) => keysLink({ cache: name }) },
      {
        ...numberColumn('Keys', ({ keys }) => keys),
        update: (cell, { keys, misses }) => {
          // In a truncated list, a cache may have keys on a node that left it out.
          const isOnlyRead = keys === 0 && misses > 0 && !live.picture?.contents?.truncated
          setText(cell, isOnlyRead ? 'read, but empty' : countText(keys))
          cell.classList.toggle('warning', isOnlyRead)
        },
      },
      numberColumn('Memory', ({ bytes }) => bytes, bytesText),
      numberColumn('Hit ratio', ({ hitRatio }) => hitRatio, percentText),
      textColumn('Settings', settingsText, 'wide'),
    ],
  })
  const note = el('p', { role: 'status', class: 'quiet' })
  return {
    element: el('section', {}, el('h2', { class: 'unseen' }, 'Caches'), table.element, note),
    update: (fleet) => {
      table.update(fleet.contents?.caches ?? [])
      setText(note, noteOf(fleet))
    },
  }
}

function noteOf(fleet: FleetSnapshot): string {
  const { contents } = fleet
  if (contents === undefined) return ''
  const unreachable = presentOf(fleet).flatMap(({ name, figures }) => (figures ? [] : name))
  return [
    contents.caches.length === 0
      ? 'No cache has entries, reads or settings.'
      : 'Memory includes replicas. The hit ratio covers the reads since each node started.',
    ...(unreachable.length > 0 ? [`The totals leave out ${unreachable.join(', ')}, which did not respond.`] : []),
    ...(contents.truncated ? ['The nodes list only their largest caches.'] : []),
  ].join(' ')
}
