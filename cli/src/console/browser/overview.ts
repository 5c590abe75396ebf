/** The Overview view: fleet-wide statistics, the member list, hot keys, subscribers and refusals. */

import { keyspaceAdvice } from '../../doctor/keyspace.ts'
import { type LargeCollection, largeCollectionAdvice } from '../../doctor/large-collections.ts'
import type { HotKey } from '../../fleet/hot-keys.ts'
import { bytesText, countText, latencyText, listText, percentText } from '../../output/format.ts'
import type { Sample } from '../fleet-feed.ts'
import type { FleetSnapshot, NodeSnapshot } from '../fleet-snapshot.ts'
import { recentMs } from '../refusal-watch.ts'
import { Chart, type ChartOptions, type Point } from './chart.ts'
import { type Component, el, setText } from './elements.ts'
import { keysLink } from './key-links.ts'
import type { Live } from './live.ts'
import { nodeColumns } from './node-name.ts'
import { refusalsPart } from './refusals.ts'
import { risksPart } from './risks.ts'
import {
  hitRatioOf,
  hitRatioPointsOf,
  messageRates,
  metricSumOf,
  operationsOf,
  percentileNames,
  percentilePointsOf,
  pointsOfAll,
  presentOf,
  spanOf,
} from './sums.ts'
import { numberColumn, Table, textColumn } from './table.ts'

/** A headline statistic: the value in large type, and the caption below it. */
type Figure = readonly [large: string, small: string]

const figures: readonly (readonly [title: string, of: (fleet: FleetSnapshot) => Figure])[] = [
  ['Nodes', (fleet) => [countText(fleet.nodes.filter(isUp).length), `of ${countText(presentOf(fleet).length)} up`]],
  [
    'Ring',
    ({ ring }) =>
      ring === undefined ? ['inconsistent', 'the nodes disagree'] : ['consistent', `checksum ${ring.slice(0, 8)}`],
  ],
  [
    'Operations',
    ({ nodes }) => {
      const denials = metricSumOf(nodes, ({ limiterDenials }) => limiterDenials)
      const detail = denials === 0 ? 'on keys' : `${countText(denials)} denied by limiters`
      return [countText(metricSumOf(nodes, operationsOf)), `per second, ${detail}`]
    },
  ],
  ['Messages', ({ nodes }) => [countText(metricSumOf(nodes, ({ published }) => published)), 'per second, published']],
  [
    'Gaps',
    ({ recentGaps: { count, lostNodes } }) => {
      const period = `in the last ${recentMs / 60_000} minutes`
      if (lostNodes.length === 0) return [countText(count), period]
      return count === 0 ? ['unknown', period] : [countText(count), `${period}, estimated`]
    },
  ],
  [
    'Hit ratio',
    ({ nodes }) => {
      const ratio = hitRatioOf(nodes)
      return [ratioText(ratio), ratio === undefined ? 'no plain reads' : 'of plain reads']
    },
  ],
  ['Keys', ({ nodes }) => [countText(metricSumOf(nodes, ({ entries }) => entries)), 'in all caches']],
  [
    'Memory',
    ({ nodes }) => [
      bytesText(metricSumOf(nodes, ({ bytes }) => bytes)),
      `of ${bytesText(metricSumOf(nodes, ({ memoryBytesMax }) => memoryBytesMax))}`,
    ],
  ],
  ['Under-replicated', ({ nodes }) => [countText(metricSumOf(nodes, ({ missing }) => missing)), 'ring tokens']],
  ['Rebalancing', ({ nodes }) => [countText(metricSumOf(nodes, ({ moving }) => moving)), 'ring tokens']],
]

/** The chart options that all latency charts share. */
export const latencyChart = { format: latencyText, unit: 'ms', names: percentileNames } as const
export const messageChart = { title: 'Messages per second', format: countText, names: messageRates } as const

const plots: readonly (readonly [ChartOptions, seriesOf: (samples: readonly Sample[]) => Point[][]])[] = [
  [{ title: 'Operations per second', format: countText }, (samples) => [pointsOfAll(samples, operationsOf)]],
  [messageChart, (samples) => messageRates.map((name) => pointsOfAll(samples, (sample) => sample[name]))],
  [{ title: 'Hit ratio', format: percentText, unit: 'ratio' }, (samples) => [hitRatioPointsOf(samples)]],
  [{ title: 'Subscribers', format: countText }, (samples) => [pointsOfAll(samples, ({ subscribers }) => subscribers)]],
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

const gapAdvice =
  'A gap tells a subscriber that it may have missed messages, usually because a node has failed or restarted. Redis clients only see a closed connection, so their applications may keep stale data.'

const hotKeyLegend =
  'Each rate is an average in which an operation loses half its weight every 10 seconds, so it takes about half a minute to follow a change.'

export function overview(live: Live): Component<FleetSnapshot> {
  const cells = figures.map(([title, of]) => {
    const [large, small] = [el('strong'), el('span')]
    return { of, large, small, element: el('div', {}, el('dt', {}, title), el('dd', {}, large, ' ', small)) }
  })
  const charts = plots.map(([options, seriesOf]) => ({ chart: new Chart(options), seriesOf }))
  const nodes = nodeTable(live)
  const hotKeys = hotKeyTable()
  const hot = el(
    'div',
    { class: 'part' },
    el('h2', {}, 'Hot keys'),
    hotKeys.element,
    el('p', { class: 'quiet' }, hotKeyLegend),
  )
  const messages = pubSubTable()
  const risks = risksPart()
  const refused = refusalsPart()
  const collections = collectionTable()
  const subscribed = el('p')
  const keyspace = el('div', { class: 'part' }, el('h2', {}, 'Keyspace notifications'), subscribed)
  const gaps = gapsPart()
  let drawn: unknown
  return {
    element: el(
      'section',
      {},
      el('h2', { class: 'unseen' }, 'Overview'),
      el('dl', { class: 'figures' }, ...cells.map(({ element }) => element)),
      risks.element,
      refused.element,
      collections.element,
      keyspace,
      gaps.element,
      el('div', { class: 'charts' }, ...charts.map(({ chart }) => chart.element)),
      nodes.element,
      hot,
      messages.element,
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
      messages.update(presentOf(fleet))
      risks.update(fleet)
      refused.update(fleet)
      collections.update(fleet)
      setText(
        subscribed,
        `Subscriptions to keyspace notifications: ${countText(fleet.keyspaceSubscriptions)}. ${keyspaceAdvice}`,
      )
      keyspace.hidden = fleet.keyspaceSubscriptions === 0
      gaps.update(fleet)
      if (drawn === live.samples) return
      drawn = live.samples
      const span = spanOf(live.samples)
      for (const { chart, seriesOf } of charts) chart.update(seriesOf(live.samples), span)
    },
  }
}

function gapsPart(): Component<FleetSnapshot> {
  const text = el('p')
  const element = el('div', { class: 'part' }, el('h2', {}, 'Gaps'), text)
  return {
    element,
    update: ({ recentGaps: { count, lostNodes } }) => {
      const lost = `Subscribers of ${listText(lostNodes)} may have missed messages. A node that stops cannot count their gaps, so the figure includes the subscribers that the console last saw there.`
      setText(text, lostNodes.length === 0 ? gapAdvice : `${lost} ${gapAdvice}`)
      element.hidden = count + lostNodes.length === 0
    },
  }
}

function nodeTable(live: Live): Table<NodeSnapshot> {
  return new Table<NodeSnapshot>({
    label: 'Nodes',
    keyOf: ({ name }) => name,
    columns: [
      ...nodeColumns(live),
      numberColumn('Keys', ({ figures }) => figures?.entries),
      numberColumn('Ops/s', ({ figures }) => figures && operationsOf(figures), countText, 'optional'),
      numberColumn('Memory', ({ figures }) => figures?.bytes, bytesText),
    ],
  })
}

function hotKeyTable(): Table<HotKey> {
  return new Table<HotKey>({
    label: 'Hot keys',
    keyOf: ({ cache, key }) => `${cache}/${key}`,
    columns: [
      { title: 'Key', value: ({ key }) => key, create: (hotKey) => keysLink(hotKey) },
      textColumn('Cache', ({ cache }) => cache),
      numberColumn('Ops/s over about 20 s', ({ perSecond }) => perSecond),
    ],
  })
}

/** Returns the table of subscribers and messages, which is hidden until the fleet has had one of them. */
function pubSubTable(): Component<readonly NodeSnapshot[]> {
  const list = new Table<NodeSnapshot>({
    label: 'Publish and subscribe',
    class: 'stacked small',
    keyOf: ({ name }) => name,
    columns: [
      textColumn('Node', ({ name }) => name),
      numberColumn('Channels', ({ figures }) => figures?.pubsub?.channels),
      numberColumn('Patterns', ({ figures }) => figures?.pubsub?.patterns),
      numberColumn('Subscribers', ({ figures }) => figures?.pubsub?.subscribers),
      numberColumn('Published/s', ({ figures }) => figures?.pubsub && figures.published),
      numberColumn('Delivered/s', ({ figures }) => figures?.pubsub && figures.delivered),
      numberColumn('Gaps', ({ figures }) => figures?.pubsub?.gaps),
      numberColumn('Closed as slow', ({ figures }) => figures?.pubsub?.closedSubscribers),
    ],
  })
  const element = el('div', { class: 'part' }, el('h2', {}, 'Publish and subscribe'), list.element)
  return {
    element,
    update: (nodes) => {
      element.hidden = !nodes.some(({ figures }) => Object.values(figures?.pubsub ?? {}).some((count) => count > 0))
      if (!element.hidden) list.update(nodes)
    },
  }
}

function collectionTable(): Component<FleetSnapshot> {
  const title = 'Large hashes and sets'
  const list = new Table<LargeCollection>({
    label: title,
    class: 'stacked',
    keyOf: ({ cache, key }) => `${cache}/${key}`,
    columns: [
      { title: 'Key', value: ({ key }) => key, create: (collection) => keysLink(collection) },
      textColumn('Cache', ({ cache }) => cache),
      numberColumn('Full', ({ fullness }) => fullness, percentText),
      numberColumn('Rewritten per second', ({ rewrittenBytesPerSecond }) => rewrittenBytesPerSecond, bytesText),
    ],
  })
  const element = el('div', { class: 'part' }, el('h2', {}, title), el('p', {}, largeCollectionAdvice), list.element)
  return {
    element,
    update: ({ largeCollections = [] }) => {
      list.update(largeCollections)
      element.hidden = largeCollections.length === 0
    },
  }
}

function isUp({ status }: NodeSnapshot): boolean {
  return status === 'alive' || status === 'suspect'
}

export function ratioText(ratio: number | undefined): string {
  return ratio === undefined ? '–' : percentText(ratio)
}
