/** The Nodes view: one card per node, with charts of the last 15 minutes. */
import { bytesText, countText } from '../../output/format.ts'
import type { Sample } from '../fleet-feed.ts'
import type { FleetSnapshot, NodeSnapshot } from '../fleet-snapshot.ts'
import { Chart, type ChartOptions, type Point } from './chart.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'
import type { Live } from './live.ts'
import { nodeName, showStatus } from './node-name.ts'
import { latencyChart, messageChart, ratioText } from './overview.ts'
import { hitRatioOf, messageRates, operationsOf, percentilePointsOf, pointsOf, presentOf, spanOf } from './sums.ts'

const lines: readonly (readonly [title: string, of: (node: NodeSnapshot) => string])[] = [
  ['Keys', ({ figures }) => (figures ? countText(figures.entries) : '–')],
  ['Replicas', ({ figures }) => (figures ? countText(figures.replicas) : '–')],
  ['Hit ratio', (node) => ratioText(hitRatioOf([node]))],
  ['Under-replicated', ({ figures }) => (figures ? `${countText(figures.missing)} ring tokens` : '–')],
  ['Zone, weight', ({ zone, weight }) => `${zone || 'none'}, ${weight}`],
]

const plots: readonly (readonly [ChartOptions, seriesOf: (samples: readonly Sample[], node: string) => Point[][]])[] = [
  [{ title: 'Operations per second', format: countText }, (samples, node) => [pointsOf(samples, node, operationsOf)]],
  [messageChart, (samples, node) => messageRates.map((name) => pointsOf(samples, node, (sample) => sample[name]))],
  [
    { title: 'Read latency', ...latencyChart },
    (samples, node) => percentilePointsOf(samples, ({ nodes }) => nodes[node]?.latency.reads),
  ],
  [
    { title: 'Memory', format: bytesText, unit: 'bytes' },
    (samples, node) => [pointsOf(samples, node, ({ bytes }) => bytes)],
  ],
  [
    { title: 'Evictions per second', format: countText },
    (samples, node) => [pointsOf(samples, node, ({ evictions }) => evictions)],
  ],
]

export function nodes(live: Live): Component<FleetSnapshot> {
  const cards = el('div', { class: 'cards' })
  const parts = new KeyedList<NodeSnapshot>(
    cards,
    ({ name }) => name,
    ({ name }) => nodeCard(live, name),
  )
  return {
    element: el('section', {}, el('h2', { class: 'unseen' }, 'Nodes'), cards),
    update: (fleet) => parts.update(presentOf(fleet)),
  }
}

function nodeCard(live: Live, name: string): Component<NodeSnapshot> {
  const status = el('span')
  const address = el('p', { class: 'quiet' })
  const values = lines.map(([title, of]) => ({ title, of, element: el('dd') }))
  const charts = plots.map(([options, seriesOf]) => ({ chart: new Chart(options), seriesOf }))
  let drawn: unknown
  // Only about ten of 100 cards fit on the screen, so update a card only while it is visible.
  let isInSight = !('oncontentvisibilityautostatechange' in document.body)
  const onSight = (event: Event) => {
    isInSight = !(event as ContentVisibilityAutoStateChangeEvent).skipped
    if (isInSight && latest) show(latest)
  }
  let latest: NodeSnapshot | undefined
  const show = (node: NodeSnapshot) => {
    showStatus(status, node)
    setText(address, node.silence === undefined ? node.url : `${node.url}: ${node.silence}`)
    for (const { of, element } of values) setText(element, of(node))
    if (drawn === live.samples) return
    drawn = live.samples
    const span = spanOf(live.samples)
    for (const { chart, seriesOf } of charts) chart.update(seriesOf(live.samples, name), span)
  }
  return {
    element: el(
      'article',
      { contentvisibilityautostatechange: onSight },
      el('h3', {}, nodeName(live, name), status),
      address,
      ...charts.map(({ chart }) => chart.element),
      el('dl', {}, ...values.flatMap(({ title, element }) => [el('dt', {}, title), element])),
    ),
    update: (node) => {
      latest = node
      if (isInSight) show(node)
    },
  }
}
