/** The Overview view: fleet-wide statistics, the member list, the hot keys and the refused Redis commands. */

import type { HotKey } from '../../fleet/hot-keys.ts'
import type { RefusedCommand } from '../../fleet/refused-commands.ts'
import { bytesText, countText, latencyText, percentText } from '../../output/format.ts'
import type { Sample } from '../fleet-feed.ts'
import type { FleetSnapshot, NodeSnapshot } from '../fleet-snapshot.ts'
import { Chart, type ChartOptions, type Point } from './chart.ts'
import { type Component, el, headOf, KeyedList, setText } from './elements.ts'
import type { Live } from './live.ts'
import { nodeName, showStatus } from './node-name.ts'
import {
  hitRatioOf,
  hitRatioPointsOf,
  operationsOf,
  percentileNames,
  percentilePointsOf,
  pointsOfAll,
  presentOf,
  spanOf,
  sumOf,
} from './sums.ts'

/** A headline statistic: the value in large type, and the caption below it. */
type Figure = readonly [large: string, small: string]

const figures: readonly (readonly [title: string, of: (fleet: FleetSnapshot) => Figure])[] = [
  ['Nodes', (fleet) => [countText(fleet.nodes.filter(isUp).length), `of ${countText(presentOf(fleet).length)} up`]],
  [
    'Ring',
    ({ ring }) =>
      ring === undefined ? ['inconsistent', 'the nodes disagree'] : ['consistent', `checksum ${ring.slice(0, 8)}`],
  ],
  ['Operations', ({ nodes }) => [countText(sumOf(nodes, operationsOf)), 'per second']],
  [
    'Hit ratio',
    ({ nodes }) => {
      const ratio = hitRatioOf(nodes)
      return [ratioText(ratio), ratio === undefined ? 'no reads' : 'of reads']
    },
  ],
  ['Keys', ({ nodes }) => [countText(sumOf(nodes, ({ entries }) => entries)), 'in all caches']],
  [
    'Memory',
    ({ nodes }) => [
      bytesText(sumOf(nodes, ({ bytes }) => bytes)),
      `of ${bytesText(sumOf(nodes, ({ memoryBytesMax }) => memoryBytesMax))}`,
    ],
  ],
  ['Under-replicated', ({ nodes }) => [countText(sumOf(nodes, ({ missing }) => missing)), 'ring tokens']],
  ['Rebalancing', ({ nodes }) => [countText(sumOf(nodes, ({ moving }) => moving)), 'ring tokens']],
]

/** The chart options that all latency charts share. */
export const latencyChart = { format: latencyText, unit: 'ms', names: percentileNames } as const

const plots: readonly (readonly [ChartOptions, seriesOf: (samples: readonly Sample[]) => Point[][]])[] = [
  [{ title: 'Operations per second', format: countText }, (samples) => [pointsOfAll(samples, operationsOf)]],
  [{ title: 'Hit ratio', format: percentText, unit: 'ratio' }, (samples) => [hitRatioPointsOf(samples)]],
  [
    { title: 'Read latency', ...latencyChart },
    (samples) => percentilePointsOf(samples, ({ latency }) => latency.reads),
  ],
  [
    { title: 'Write latency', ...latencyChart },
    (samples) => percentilePointsOf(samples, ({ latency }) => latency.writes),
  ],
  [{ title: 'Keys', format: countText }, (samples) => [pointsOfAll(samples, ({ entries }) => entries)]],
  [
    { title: 'Evictions per second', format: countText },
    (samples) => [pointsOfAll(samples, ({ evictions }) => evictions)],
  ],
]

export function overview(live: Live): Component<FleetSnapshot> {
  const cells = figures.map(([title, of]) => {
    const [large, small] = [el('strong'), el('span')]
    return { of, large, small, element: el('div', {}, el('dt', {}, title), el('dd', {}, large, ' ', small)) }
  })
  const charts = plots.map(([options, seriesOf]) => ({ chart: new Chart(options), seriesOf }))
  const rows = el('tbody')
  const nodes = new KeyedList<NodeSnapshot>(
    rows,
    ({ name }) => name,
    ({ name }) => nodeRow(live, name),
  )
  const hotRows = el('tbody')
  const hotKeys = new KeyedList<HotKey>(
    hotRows,
    ({ cache, key }) => `${cache}/${key}`,
    (hotKey) => hotKeyRow(live, hotKey),
  )
  const hot = el(
    'div',
    {},
    el('h2', {}, 'Hot keys'),
    el('table', { class: 'worded keys' }, el('thead', {}, headOf('Key', 'Cache', 'Operations per second')), hotRows),
  )
  const refused = refusedTable()
  let drawn: unknown
  return {
    element: el(
      'section',
      {},
      el('h2', { class: 'unseen' }, 'Overview'),
      el('dl', { class: 'figures' }, ...cells.map(({ element }) => element)),
      el('div', { class: 'charts' }, ...charts.map(({ chart }) => chart.element)),
      el('table', { class: 'worded' }, el('thead', {}, headOf('Node', 'Status', 'Keys', 'Ops/s', 'Memory')), rows),
      hot,
      refused.element,
    ),
    update: (fleet) => {
      for (const { of, large, small } of cells) {
        const [figure, words] = of(fleet)
        setText(large, figure)
        setText(small, words)
      }
      nodes.update(presentOf(fleet))
      hotKeys.update(fleet.hotKeys)
      hot.hidden = fleet.hotKeys.length === 0
      refused.update(fleet.refusedCommands)
      if (drawn === live.samples) return
      drawn = live.samples
      const span = spanOf(live.samples)
      for (const { chart, seriesOf } of charts) chart.update(seriesOf(live.samples), span)
    },
  }
}

function nodeRow(live: Live, name: string): Component<NodeSnapshot> {
  const [status, entries, operations, memory] = [el('td'), el('td'), el('td'), el('td')]
  return {
    element: el('tr', {}, el('th', { scope: 'row' }, nodeName(live, name)), status, entries, operations, memory),
    update: (node) => {
      const { figures } = node
      showStatus(status, node)
      setText(entries, figures ? countText(figures.entries) : '–')
      setText(operations, figures ? countText(operationsOf(figures)) : '–')
      setText(memory, figures ? bytesText(figures.bytes) : '–')
    },
  }
}

function hotKeyRow(live: Live, { cache, key }: HotKey): Component<HotKey> {
  const perSecond = el('td')
  const open = () => {
    live.wanted = { cache, key }
    location.hash = 'keys'
  }
  const name = el('button', { class: 'plain key', click: open }, key)
  return {
    element: el('tr', {}, el('th', { scope: 'row' }, name), el('td', {}, cache), perSecond),
    update: (hotKey) => setText(perSecond, countText(hotKey.perSecond)),
  }
}

function refusedTable(): Component<readonly RefusedCommand[]> {
  const rows = el('tbody')
  const list = new KeyedList<RefusedCommand>(rows, ({ command }) => command, refusedRow)
  const element = el(
    'div',
    {},
    el('h2', {}, 'Refused Redis commands'),
    el('p', {}, "Ringhold does not support these, and a library may hide the errors. The nodes' logs name the client."),
    el('table', {}, el('thead', {}, headOf('Command', 'Refusals')), rows),
  )
  return {
    element,
    update: (refused) => {
      list.update(refused)
      element.hidden = refused.length === 0
    },
  }
}

function refusedRow({ command }: RefusedCommand): Component<RefusedCommand> {
  const cell = el('td')
  return {
    element: el('tr', {}, el('th', { scope: 'row' }, command), cell),
    update: ({ count }) => setText(cell, countText(count)),
  }
}

function isUp({ status }: NodeSnapshot): boolean {
  return status === 'alive' || status === 'suspect'
}

export function ratioText(ratio: number | undefined): string {
  return ratio === undefined ? '–' : percentText(ratio)
}
