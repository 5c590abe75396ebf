/**
 * Entry point of the console's page. It shows the view named in the URL fragment, and redraws it whenever new data
 * arrives.
 */
import type { FleetPicture } from '../fleet-picture.ts'
import { el, type Part, say } from './elements.ts'
import { events } from './events.ts'
import { experiment } from './experiment.ts'
import { keys } from './keys.ts'
import { Live, takeKey } from './live.ts'
import { nodes } from './nodes.ts'
import { overview } from './overview.ts'
import { ringView } from './ring-view.ts'
import { tokenForm } from './token-form.ts'

interface Place {
  readonly title: string
  readonly make: (live: Live) => Part<FleetPicture>
  readonly isLocal?: boolean
}

const places: Readonly<Record<string, Place>> = {
  overview: { title: 'Overview', make: overview },
  ring: { title: 'Ring', make: ringView },
  nodes: { title: 'Nodes', make: nodes },
  keys: { title: 'Keys', make: keys },
  events: { title: 'Events', make: events },
  experiment: { title: 'Experiment', make: experiment, isLocal: true },
}

const main = document.querySelector('main') as HTMLElement
const condition = document.querySelector('#condition') as HTMLElement
const links = Object.entries(places).map(([name, { title, isLocal = false }]) => {
  const link = el('a', { href: `#${name}` }, title)
  document.querySelector('nav')?.append(link)
  return { name, link, isLocal }
})

let shown: { readonly name: string; readonly part: Part<FleetPicture> } | undefined
let isPlanned = false
let isTokenAsked = false

takeKey()
const live = new Live(plan)
addEventListener('hashchange', () => {
  takeKey()
  plan()
  main.focus()
})

/** Schedules a redraw for the next animation frame, so that a burst of updates is drawn only once. */
function plan(): void {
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
    say(condition, text)
    condition.dataset.level = level
  }
  const asked = location.hash.slice(1)
  const name = asked in places ? asked : 'overview'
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
    const place = places[name] as Place
    shown?.part.close?.()
    shown = { name, part: place.make(live) }
    main.replaceChildren(shown.part.element)
    document.title = `${place.title} · ${picture.fleet} · Ringhold`
  }
  shown.part.update(picture)
}
