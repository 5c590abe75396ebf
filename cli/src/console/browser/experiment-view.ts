/**
 * The Experiment view, for trying out failover on a local fleet: fill it, kill a node, restart the node, and add
 * another.
 */
import { countText, plural } from '../../output/format.ts'
import type { LocalNode } from '../fleet-loss.ts'
import type { FleetSnapshot, NodeSnapshot } from '../fleet-snapshot.ts'
import { actionButton } from './actions.ts'
import { el, KeyedList, setText, type ViewPart } from './elements.ts'
import { type Experiment, experimentCache, keysToWrite, type LogLine } from './experiment.ts'
import type { Live } from './live.ts'
import { type NodeState, nodeColumns } from './node-name.ts'
import { metricSumOf } from './sums.ts'
import { numberColumn, Table } from './table.ts'

/** A member of the fleet, a process of its supervisor, or both. */
type Row = NodeState & Pick<NodeSnapshot, 'figures'> & { readonly phase?: LocalNode['phase'] | undefined }

export function experimentView(live: Live, experiment: Experiment): ViewPart {
  const total = el('p', { class: 'total' })
  const log = el('ol', {
    class: 'log short lasting',
    tabindex: '0',
    'aria-live': 'polite',
    'aria-label': 'Experiment log',
  })
  const lines = new KeyedList<LogLine>(log, ({ id }) => String(id), lineOf)
  let fullest = 0

  const act = (text: string, step: () => Promise<void>, attributes = {}) =>
    actionButton(live, text, () => step().catch((error: Error) => experiment.log(error.message)), attributes)
  const nodes = new Table<Row>({
    label: 'Nodes',
    keyOf: ({ name }) => name,
    columns: [
      ...nodeColumns(live),
      numberColumn('Keys', ({ figures }) => figures?.entries),
      {
        title: 'Distribution',
        class: 'wide optional',
        create: () => el('i', { class: 'bar', 'aria-hidden': 'true' }),
        update: (cell, { name, figures }) => {
          const { style } = cell.firstChild as HTMLElement
          style.background = live.colours.of(name)
          style.width = `${(100 * (figures?.entries ?? 0)) / Math.max(1, fullest)}%`
        },
      },
      numberColumn('Replicas', ({ figures }) => figures?.replicas, countText, 'optional'),
      {
        title: 'Action',
        class: 'number',
        create: ({ name }) => {
          const button: HTMLElement = act('', () =>
            button.textContent === 'Kill' ? experiment.kill(name) : experiment.start(name),
          )
          return button
        },
        update: (cell, { name, phase }) => {
          const button = cell.firstChild as HTMLElement
          button.hidden = phase === undefined
          setText(button, phase === 'running' ? 'Kill' : 'Start')
          button.ariaLabel = `${button.textContent} ${name}`
        },
      },
    ],
  })

  return {
    element: el(
      'section',
      {},
      el('h2', {}, 'Try a failover'),
      el(
        'p',
        {},
        `Write some keys to the cache “${experimentCache}”, kill a node, and watch the other nodes take over its keys. Then restart it, or add another node. Killing nodes can also lose the keys of other caches.`,
      ),
      el(
        'div',
        { class: 'row' },
        act(`Write ${countText(keysToWrite)} keys`, () => experiment.write(), { class: 'main' }),
        act('Add a node', () => experiment.start()),
      ),
      log,
      total,
      nodes.element,
    ),
    update: (fleet) => {
      fullest = Math.max(...fleet.nodes.map(({ figures }) => figures?.entries ?? 0))
      const keys = metricSumOf(fleet.nodes, ({ entries }) => entries)
      const copies = metricSumOf(fleet.nodes, ({ replicas }) => replicas)
      setText(total, `${plural(keys, 'key')} in all caches, plus ${plural(copies, 'replica')} on other nodes`)
      nodes.update(rowsOf(fleet, live.processes))
      lines.update(experiment.lines)
    },
    pause: () => lines.update(experiment.lines),
  }
}

/** Returns every node of the supervisor, even one that no member lists, and then any other members. */
function rowsOf({ nodes }: FleetSnapshot, processes: readonly LocalNode[]): Row[] {
  const own = processes.map(({ name, phase }): Row => {
    const member = nodes.find((node) => node.name === name)
    return { name, phase, status: phase === 'running' ? 'starting' : 'stopped', ...member }
  })
  return [...own, ...nodes.filter((node) => !processes.some(({ name }) => name === node.name))]
}

function lineOf({ at, text }: LogLine) {
  const time = el('time', {}, new Date(at).toTimeString().slice(0, 8))
  return { element: el('li', {}, time, text), update: () => undefined }
}
