/**
 * Entry point of the console's page. It shows the view named in the URL fragment, and redraws it whenever new data
 * arrives.
 */
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { caches } from './caches.ts'
import { clients } from './clients.ts'
import { type Component, el } from './elements.ts'
import { events } from './events.ts'
import { experiment } from './experiment.ts'
import { showHeadline } from './headline.ts'
import { keys } from './keys.ts'
import { Live, takeKey } from './live.ts'
import { memory } from './memory.ts'
import { misses } from './misses.ts'
import { nodes } from './nodes.ts'
import { overview } from './overview.ts'
import { ringView } from './ring-view.ts'
import { settings } from './settings.ts'
import { slowLog } from './slow-log.ts'
import { tokenForm } from './token-form.ts'

interface View {
  readonly title: string
  readonly make: (live: Live) => Component<FleetSnapshot>
  readonly isLocal?: boolean
  /** Whether the view is listed under Diagnose instead of in the header. */
  readonly isQuestion?: boolean
  /** Whether the view also works on a page that may not see the names of caches and keys. */
  readonly isPublic?: boolean
  /** Whether the view keeps its contents while another one is shown, because they are expensive to request. */
  readonly isKept?: boolean
}

const views: Readonly<Record<string, View>> = {
  overview: { title: 'Overview', make: overview, isPublic: true },
  ring: { title: 'Ring', make: ringView, isPublic: true },
  nodes: { title: 'Nodes', make: nodes, isPublic: true },
  caches: { title: 'Caches', make: caches },
  keys: { title: 'Keys', make: keys },
  misses: { title: 'Why is my hit ratio low?', make: misses, isQuestion: true },
  memory: { title: 'What fills the memory?', make: memory, isQuestion: true, isKept: true },
  slowlog: { title: 'What was slow?', make: slowLog, isQuestion: true },
  clients: { title: 'Who is connected?', make: clients, isQuestion: true },
  settings: { title: 'How do I change a setting?', make: settings, isQuestion: true },
  events: { title: 'Events', make: events },
  experiment: { title: 'Experiment', make: experiment, isPublic: true, isLocal: true },
}

const main = document.querySelector('main') as HTMLElement
const menu = document.querySelector('header nav') as HTMLElement
const questions = document.querySelector('#questions') as HTMLElement
const diagnose = el('a', { href: '#misses' }, 'Diagnose')
const links = Object.entries(views).map(([name, { title, isLocal = false, isQuestion }]) => {
  const link = el('a', { href: `#${name}` }, title)
  menu.append(isQuestion ? diagnose : link)
  if (isQuestion) questions.append(link)
  return { name, link, isLocal }
})

/** Replaces a view that needs the console key, if the page was opened without it. */
const lockedView: View = {
  title: 'Console key required',
  make: () => ({
    element: el(
      'p',
      { class: 'note' },
      'To see this view, open the full URL that was printed when the console started.',
    ),
    update: () => undefined,
  }),
}

const kept = new Map<View, Component<FleetSnapshot>>()
let shown: { readonly view: View; readonly part: Component<FleetSnapshot> } | undefined
let isPlanned = false
let isTokenAsked = false

takeKey()
const live = new Live(scheduleDraw)
addEventListener('hashchange', () => {
  // Reload the page if the URL now contains the console key (the secret that allows changes), because the event stream
  // was opened without that key.
  if (takeKey()) location.reload()
  scheduleDraw()
  // The focus stays among the questions, so that the Tab key leads on to the next one.
  if (!questions.contains(document.activeElement)) main.focus({ preventScroll: true })
  scrollTo(0, 0)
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
  if (silence !== undefined) showHeadline({ level: 'bad', text: silence }, [])
  else if (picture) showHeadline(picture.condition, picture.notices)
  const [asked = ''] = location.hash.slice(1).split('?')
  const name = Object.hasOwn(views, asked) ? asked : 'overview'
  const wanted = views[name] as View
  questions.hidden = !wanted.isQuestion
  diagnose.ariaCurrent = wanted.isQuestion ? 'true' : null
  for (const each of links) {
    each.link.hidden = each.isLocal && !isLocal
    if (each.name === name) each.link.setAttribute('aria-current', 'page')
    else each.link.removeAttribute('aria-current')
  }
  if (live.wantsToken !== isTokenAsked) {
    isTokenAsked = live.wantsToken
    shown?.part.close?.()
    shown = undefined
    kept.clear()
    main.replaceChildren(...(isTokenAsked ? [tokenForm(live)] : []))
  }
  if (!picture || isTokenAsked) return
  const view = wanted.isPublic || picture.contents ? wanted : lockedView
  if (shown?.view !== view) {
    shown?.part.close?.()
    shown = { view, part: kept.get(view) ?? view.make(live) }
    if (view.isKept) kept.set(view, shown.part)
    main.replaceChildren(shown.part.element)
    document.title = `${view.title} · ${picture.fleet} · Ringhold`
  }
  shown.part.update(picture)
}
