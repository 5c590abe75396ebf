/** The table of the Keys view. */

import { bytesText } from '../../output/format.ts'
import type { ShownEntry } from '../entries.ts'
import { nameText } from '../name-text.ts'
import { setText } from './elements.ts'
import { timeText } from './entry-form.ts'
import { keyButton } from './key-links.ts'
import type { Live } from './live.ts'
import { nodeName } from './node-name.ts'
import { numberColumn, Table, textColumn } from './table.ts'

export interface KeyRow extends Partial<ShownEntry> {
  readonly key: string
  readonly type?: string
  readonly problem?: string
}

export function keyTable(
  live: Live,
  open: (key: string) => void,
): Table<KeyRow & { readonly owners: readonly string[] }> {
  const tagsText = ({ tags = [] }: KeyRow) => tags.map(nameText).join(', ')
  return new Table({
    label: 'Keys',
    class: 'entries',
    isPaged: true,
    keyOf: ({ key }) => key,
    columns: [
      { title: 'Key', class: 'name', value: ({ key }) => key, create: ({ key }) => keyButton(key, () => open(key)) },
      textColumn('Type', ({ type = '' }) => type, 'slimmest optional'),
      textColumn('Value', valueText, 'value'),
      numberColumn('Size', ({ bytes }) => bytes, bytesText, 'slim'),
      numberColumn(
        'TTL',
        ({ ttlMs = Number.POSITIVE_INFINITY, problem }) => (problem === undefined ? ttlMs : undefined),
        timeText,
        'slim optional',
      ),
      {
        title: 'Tags',
        class: 'tags optional',
        value: tagsText,
        update: (cell, row) => {
          cell.title = tagsText(row)
          setText(cell, cell.title)
        },
      },
      {
        title: 'Owners',
        class: 'owners',
        value: ({ owners }) => owners.join(),
        update: (cell, { owners }) => {
          if (cell.textContent !== owners.join('')) cell.replaceChildren(...owners.map((name) => nodeName(live, name)))
        },
      },
    ],
  })
}

/** Labels a stale entry here too, because a narrow window hides the Type column. */
function valueText({ value = '', encoding, problem, state }: KeyRow): string {
  if (state === 'missing') return '(cached miss)'
  return problem ?? `${state ? '(stale) ' : ''}${encoding === 'base64' ? '(base64) ' : ''}${value}`
}
