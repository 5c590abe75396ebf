/** The view that answers "How do I change a setting?", and shows whether each node has accepted its caches file. */
import type { NodeSettingsState } from '../../fleet/node-settings.ts'
import { bytesText } from '../../output/format.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'
import { visibleText } from './key-links.ts'
import type { Live } from './live.ts'
import { nodeName } from './node-name.ts'
import { numberColumn, Table, textColumn } from './table.ts'

export function settings(live: Live): Component<FleetSnapshot> {
  const advice = el('span')
  const notes = el('div', { role: 'status' })
  const refusals = new KeyedList<string>(notes, String, (text) => ({
    element: el('p', { class: 'note' }, text),
    update: () => undefined,
  }))
  const table = new Table<NodeSettingsState>({
    label: 'Settings of the nodes',
    keyOf: ({ node }) => node,
    columns: [
      { title: 'Node', value: ({ node }) => node, create: ({ node }) => nodeName(live, node) },
      textColumn('Caches file', ({ cachesFile }) => cachesFile),
      numberColumn('Memory limit', ({ memoryBytesMax }) => memoryBytesMax, bytesText),
    ],
  })
  const resizing = live.isLocal
    ? ['Run ', el('code', {}, 'ringhold restart --memory 512mb'), ', which restarts the nodes one at a time.']
    : [
        'Change RINGHOLD_MEMORY (with auto, the memory limit of the container), and restart the nodes one at a time. ',
        el('code', {}, 'docs/changing-settings.md'),
        ' has the steps for Compose, Kubernetes and systemd.',
      ]
  return {
    element: el(
      'section',
      {},
      notes,
      el('h2', {}, "A cache's TTL, maximum value size or memory share"),
      el('p', {}, advice, ' The ', el('a', { href: '#caches' }, 'Caches view'), ' shows the settings in use.'),
      el('h2', {}, 'The memory of the nodes'),
      el('p', {}, ...resizing),
      el('div', { class: 'part' }, table.element),
    ),
    update: ({ settings }) => {
      if (settings === undefined) return
      setText(advice, settings.advice)
      refusals.update(settings.refusals.map(({ text, advice }) => `${visibleText(text)}\n${advice}`))
      table.update(settings.nodes)
    },
  }
}
