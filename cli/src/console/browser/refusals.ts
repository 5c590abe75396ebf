/** The part of the Overview that lists what the nodes have refused, with the reasons that `doctor` gives. */

import { type OversizedKey, oversizedAdvice } from '../../doctor/oversized-keys.ts'
import type { Refusal, RefusalList } from '../../doctor/refusals.ts'
import { countText } from '../../output/format.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { nameText } from '../name-text.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'
import { numberColumn, Table, textColumn } from './table.ts'

const titles: Readonly<Record<RefusalList['code'], string>> = {
  'commands-refused': 'Refused Redis commands',
  'commands-denied': 'Denied permissions',
  'script-limit': 'Scripts that exceeded a limit',
}

export function refusalsPart(): Component<FleetSnapshot> {
  const commands = el('div')
  const lists = new KeyedList<RefusalList>(commands, ({ code }) => code, listOf)
  const keys = new Table<OversizedKey>({
    label: 'Writes that were too large',
    keyOf: ({ cache, key = '' }) => `${cache}/${key}`,
    columns: [
      textColumn('Key', ({ key = '–' }) => nameText(key)),
      textColumn('Cache', ({ cache }) => cache),
      numberColumn('Refusals', ({ count }) => count),
    ],
  })
  const sizes = el('p', { class: 'more' })
  const title = el('h2', {}, 'Refused since the nodes started')
  const element = el('div', { class: 'part' }, title, commands, sizes, keys.element)
  return {
    element,
    update: ({ refusals, oversizedWrites, oversizedKeys = [] }) => {
      lists.update(refusals)
      keys.update(oversizedKeys)
      setText(sizes, `Writes that were too large: ${countText(oversizedWrites)}. ${oversizedAdvice}`)
      sizes.hidden = oversizedWrites === 0
      element.hidden = refusals.length === 0 && sizes.hidden
    },
  }
}

function listOf({ code, advice }: RefusalList): Component<RefusalList> {
  const table = new Table<Refusal>({
    label: titles[code],
    class: 'stacked',
    keyOf: ({ command }) => command,
    columns: [
      textColumn('Command', ({ command }) => command, 'medium'),
      numberColumn('Refusals', ({ count }) => count, countText, 'slim'),
      textColumn('Reason', ({ reason }) => reason, 'sentences small'),
    ],
  })
  return {
    element: el(
      'div',
      { class: 'more' },
      el('p', {}, el('strong', {}, `${titles[code]}.`), ` ${advice}`),
      table.element,
    ),
    update: ({ refusals }) => table.update(refusals),
  }
}
