/** The Nodes view: one card per node, with charts of the last 15 minutes. */
import { bytesText, countText } from '../../output/format.ts'
import type { FleetSnapshot, NodeSnapshot } from '../fleet-snapshot.ts'
import { Chart } from './chart.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'
import type { Live } from './live.ts'
import { nodeName, showStatus } from './node-name.ts'
import { ratioText } from './overview.ts'
import { hitRatioOf, operationsOf, pointsOf, presentOf, spanOf } from './sums.ts'

const lines: readonly (readonly [title: string, of: (node: NodeSnapshot) => string])[] = [
  ['Keys', ({ figures }) => (figures ? countText(figures.entries) : '–')],
  ['Replicas', ({ figures }) => (figures ? countText(figures.replicas) : '–')],
  ['Hit ratio', (node) => ratioText(hitRatioOf([node]))],
  ['Evictions per second', ({ figures }) => (figures ? countText(figures.evictions) : '–')],
  ['Under-replicated', ({ figures }) => (figures ? `${countText(figures.missing)} tokens` : '–')],
  ['Zone, weight', ({ zone, weight }) => `${zone || 'none'}, ${weight}`],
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
  const operations = new Chart({ title: 'Operations per second', format: countText })
  const memory = new Chart({ title: 'Memory', format: bytesText })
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
    operations.update(pointsOf(live.samples, name, operationsOf), span)
    memory.update(
      pointsOf(live.samples, name, ({ bytes }) => bytes),
      span,
    )
  }
  return {
    element: el(
      'article',
      { contentvisibilityautostatechange: onSight },
      el('h3', {}, nodeName(live, name), status),
      address,
      operations.element,
      memory.element,
      el('dl', {}, ...values.flatMap(({ title, element }) => [el('dt', {}, title), element])),
    ),
    update: (node) => {
      latest = node
      if (isInSight) show(node)
    },
  }
}
