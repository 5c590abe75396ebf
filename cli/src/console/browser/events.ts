/** The Events view: the fleet's history, which the console merges from the events of all nodes. */
import { listText } from '../../output/format.ts'
import type { FleetEvents } from '../event-watch.ts'
import type { HistoryLine } from '../fleet-history.ts'
import { el, KeyedList, type ViewPart } from './elements.ts'
import type { Live } from './live.ts'
import { clockText } from './question.ts'
import { StatusLine } from './status-line.ts'

export function events(live: Live): ViewPart {
  const log = el('ol', { class: 'log lasting' })
  const lines = new KeyedList<HistoryLine>(log, ({ id }) => String(id), lineOf)
  const status = new StatusLine()
  status.element.classList.add('lasting')
  status.show('Loading events …', 'loading')
  let revision: string | undefined
  let isLoading = false

  const load = async () => {
    const { eventsRevision } = live
    if (isLoading || revision === eventsRevision) return
    isLoading = true
    try {
      const reply = await live.ask<FleetEvents>('GET', '/events')
      revision = eventsRevision
      lines.update(reply.lines)
      if (reply.reporters.length > 0) status.show(`Reported by ${listText(reply.reporters)}.`)
      else if (reply.lines.length > 0) status.show('No node is reporting now, so the latest events may be missing.')
      else status.show('Waiting for a node to send its events …', 'loading')
    } catch (error) {
      status.show((error as Error).message, 'bad')
    }
    isLoading = false
  }
  const title = el('h2', { class: 'lasting' }, 'Events, newest first')
  return { element: el('section', {}, title, status.element, log), update: load, pause: load }
}

function lineOf({ at, text }: HistoryLine) {
  const time = el('time', { datetime: new Date(at).toISOString() }, clockText(at))
  const words = new Text(text)
  // The duration of an outage grows if an earlier report of it arrives late.
  const update = (line: HistoryLine) => {
    if (words.data !== line.text) words.data = line.text
  }
  return { element: el('li', {}, time, words), update }
}
