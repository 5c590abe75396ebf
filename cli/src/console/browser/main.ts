/**
 * Entry point of the console's page. It shows the view named in the URL fragment, and redraws it whenever new data
 * arrives.
 */
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { caches } from './caches.ts'
import { type Component, el, setText } from './elements.ts'
import { events } from './events.ts'
import { experiment } from './experiment.ts'
import { keys } from './keys.ts'
import { Live, takeKey } from './live.ts'
import { nodes } from './nodes.ts'
import { overview } from './overview.ts'
import { ringView } from './ring-view.ts'
import { tokenForm } from './token-form.ts'

interface View {
  readonly title: string
  readonly make: (live: Live) => Component<FleetSnapshot>
  readonly isLocal?: boolean
}

const views: Readonly<Record<string, View>> = {
  overview: { title: 'Overview', make: overview },
  ring: { title: 'Ring', make: ringView },
  nodes: { title: 'Nodes', make: nodes },
  caches: { title: 'Caches', make: caches },
  keys: { title: 'Keys', make: keys },
  events: { title: 'Events', make: events },
  experiment: { title: 'Experiment', make: experiment, isLocal: true },
}

const main = document.querySelector('main') as HTMLElement
const condition = document.querySelector('#condition') as HTMLElement
const links = Object.entries(views).map(([name, { title, isLocal = false }]) => {
  const link = el('a', { href: `#${name}` }, title)
  document.querySelector('nav')?.append(link)
  return { name, link, isLocal }
})

let shown: { readonly name: string; readonly part: Component<FleetSnapshot> } | undefined
let isPlanned = false
let isTokenAsked = false

takeKey()
const live = new Live(scheduleDraw)
addEventListener('hashchange', () => {
  // Reload the page if the URL now contains the console key (the secret that allows changes), because the event stream
  // was opened without that key.
  if (takeKey()) location.reload()
  scheduleDraw()
  main.focus()
})

/** Schedules a redraw for the next animation frame, so that a burst of updates is drawn only once. */
function scheduleDraw(): void {
  if (isPlanned) return
  isPlanned = true
  requestAnimationFrame(() => {
    isPlanned = false
    draw()
  })
}

function draw(): void {
  const { picture, silence, isLocal } = live
  const { level, text } = silence === undefined && picture ? picture.condition : { level: 'bad', text: silence ?? '' }
  if (text !== '') {
    setText(condition, text)
    condition.dataset.level = level
  }
  const asked = location.hash.slice(1)
  const name = asked in views ? asked : 'overview'
  for (const each of links) {
    each.link.hidden = each.isLocal && !isLocal
    if (each.name === name) each.link.setAttribute('aria-current', 'page')
    else each.link.removeAttribute('aria-current')
  }
  if (live.wantsToken !== isTokenAsked) {
    isTokenAsked = live.wantsToken
    shown = undefined
    main.replaceChildren(...(isTokenAsked ? [tokenForm(live)] : []))
  }
  if (!picture || isTokenAsked) return
  if (shown?.name !== name) {
    const place = views[name] as View
    shown?.part.close?.()
    shown = { name, part: place.make(live) }
    main.replaceChildren(shown.part.element)
    document.title = `${place.title} · ${picture.fleet} · Ringhold`
  }
  shown.part.update(picture)
}
