/** The Events view: a log of fleet events, as reported by one node. */
import { countText, plural, secondsText } from '../../output/format.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { type Component, el } from './elements.ts'
import { openStream } from './live.ts'
import { StatusLine } from './status-line.ts'

/** Maximum number of events shown. On a new connection, a node replays up to this many events of each type. */
const linesMax = 500

interface Burst {
  readonly state: 'begun' | 'done'
  readonly entries: number
  readonly ms: number
}

/** Formats each known event type as a sentence. Types added by later versions are ignored. */
const sentences: Readonly<Record<string, (event: never) => string>> = {
  member: ({ name, status }: { name: string; status: string }) =>
    status === 'left' ? `${name} left the fleet.` : `${name} is ${status}.`,
  ring: ({ members, node, tokens }: { members: number; node: string; tokens: number }) =>
    `The ring has ${plural(members, 'node')}; ${node} owns ${countText(tokens)} ring tokens.`,
  move: ({ state, node, entries, ms }: Burst & { node: string }) =>
    state === 'begun'
      ? `Rebalancing to ${node} started.`
      : `${plural(entries, 'entry', 'entries')} moved to ${node} in ${secondsText(ms)}.`,
  evictions: ({ state, node, entries, ms }: Burst & { node: string }) =>
    state === 'begun'
      ? `${node} is out of memory and started evicting entries.`
      : `${node} evicted ${plural(entries, 'entry', 'entries')} in ${secondsText(ms)}.`,
  cut: ({ cache, tags }: { cache: string; tags?: number }) =>
    tags === undefined ? `Cache “${cache}” was cleared.` : `Invalidated ${plural(tags, 'tag')} in cache “${cache}”.`,
}

/**
 * Minimum time between the page's attempts to reopen the event stream. Browsers normally reconnect automatically, but
 * they stop after an HTTP error. The console returns such an error when no node is streaming events.
 */
const retryMs = 5_000

export function events(): Component<FleetSnapshot> {
  const lines = el('ol', { class: 'log' })
  const status = new StatusLine()
  status.show('Loading events …', 'loading')
  let feed: EventSource | undefined
  let openedAt = Number.NEGATIVE_INFINITY
  let currentSource: string | undefined

  const take = (sentenceOf: (event: never) => string, data: string) => {
    const event = JSON.parse(data) as { id: string; time: string; node: string }
    // A different or restarted node replays its whole history, so clear the list when the source changes.
    const [source] = event.id.split('-')
    if (source !== currentSource) lines.replaceChildren()
    currentSource = source
    status.show(`Reported by ${event.node}.`)
    const time = el('time', { datetime: event.time }, new Date(event.time).toTimeString().slice(0, 8))
    lines.prepend(el('li', {}, time, sentenceOf(event as never)))
    while (lines.children.length > linesMax) lines.lastChild?.remove()
  }
  const open = () => {
    openedAt = performance.now()
    // A new stream replays the whole history too.
    currentSource = undefined
    feed = openStream('/v1/events')
    for (const [type, sentenceOf] of Object.entries(sentences)) {
      feed.addEventListener(type, ({ data }) => take(sentenceOf, data))
    }
    feed.addEventListener('error', () => {
      if (feed?.readyState === EventSource.CLOSED)
        status.show('No node sends its events to the console. Trying again …', 'bad')
    })
  }
  return {
    element: el('section', {}, el('h2', {}, 'Events, newest first'), status.element, lines),
    update: () => {
      const isClosed = feed === undefined || feed.readyState === EventSource.CLOSED
      if (isClosed && performance.now() - openedAt > retryMs) open()
    },
    close: () => feed?.close(),
  }
}
