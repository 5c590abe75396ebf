/**
 * Entry point of the console's page. It shows the view named in the URL fragment, and redraws it whenever new data
 * arrives.
 */
import { updateGuarded } from './actions.ts'
import { caches } from './caches.ts'
import { clients } from './clients.ts'
import { el, KeyedList, type ViewPart } from './elements.ts'
import { events } from './events.ts'
import { Experiment } from './experiment.ts'
import { experimentView } from './experiment-view.ts'
import { showAccess, showHeadline } from './headline.ts'
import { keys } from './keys.ts'
import { Live, takeKey } from './live.ts'
import { memory } from './memory.ts'
import { misses } from './misses.ts'
import { nodes } from './nodes.ts'
import { outage } from './outage.ts'
import { overview } from './overview.ts'
import { ringView } from './ring-view.ts'
import { settings } from './settings.ts'
import { slowLog } from './slow-log.ts'
import { tokenForm } from './token-form.ts'

interface View {
  readonly title: string
  readonly make: (live: Live, experiment: Experiment) => ViewPart
  readonly isLocal?: boolean
  /** Whether the view is listed under Diagnose instead of in the header. */
  readonly isQuestion?: boolean
  /** Whether the view also works on a page that may not see the names of caches and keys. */
  readonly isPublic?: boolean
  /** Whether the view keeps its contents while another one is shown, because they are edited or expensive to request. */
  readonly isKept?: boolean
  /** Whether the view also opens while no node responds. */
  readonly isLasting?: boolean
}

const views: Readonly<Record<string, View>> = {
  overview: { title: 'Overview', make: overview, isPublic: true },
  ring: { title: 'Ring', make: ringView, isPublic: true },
  nodes: { title: 'Nodes', make: nodes, isPublic: true },
  caches: { title: 'Caches', make: caches },
  keys: { title: 'Keys', make: keys, isKept: true },
  misses: { title: 'Why is my hit ratio low?', make: misses, isQuestion: true },
  memory: { title: 'What fills the memory?', make: memory, isQuestion: true, isKept: true },
  slowlog: { title: 'What was slow?', make: slowLog, isQuestion: true },
  clients: { title: 'Who is connected?', make: clients, isQuestion: true },
  settings: { title: 'How do I change a setting?', make: settings, isQuestion: true },
  events: { title: 'Events', make: events, isLasting: true },
  experiment: { title: 'Experiment', make: experimentView, isPublic: true, isLocal: true, isKept: true },
}

const main = document.querySelector('main') as HTMLElement
const menu = document.querySelector('header nav') as HTMLElement
const questions = document.querySelector('#questions') as HTMLElement
const cacheNames = new KeyedList<string>(document.querySelector('#caches') as HTMLElement, String, (value) => ({
  element: el('option', { value }),
  update: () => undefined,
}))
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
  isLasting: true,
  make: () => ({
    element: el(
      'section',
      {},
      el('p', { class: 'lasting' }, 'This view shows cache contents, which require the console key.'),
    ),
    update: () => undefined,
  }),
}

const kept = new Map<View, ViewPart>()
let shown: { readonly view: View; readonly part: ViewPart } | undefined
let session: string | undefined
let isPlanned = false

takeKey('')
const live = new Live()
const experiment = new Experiment(live)
const outagePart = outage(live, experiment)
const content = el('div')
const token = tokenForm(live)
menu.after(token.opener)
main.append(outagePart.element, token.element, content)
void live.follow(() => {
  experiment.update()
  scheduleDraw()
})
addEventListener('hashchange', ({ oldURL }) => {
  // The key of a restarted console leads back to the same view, which may have unsaved edits.
  takeKey(new URL(oldURL).hash)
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
    const hadFocus = document.activeElement !== document.body
    draw()
    // A control that disappears would leave the focus to the page, and the Tab key would start again at its top.
    const focused = document.activeElement
    if (hadFocus && (focused === document.body || !focused?.checkVisibility())) main.focus({ preventScroll: true })
  })
}

/** Drops what the views have read, because it is another fleet's, or the new access token may not see it. */
function forgetViews(): void {
  for (const [view, part] of kept) {
    if (part.forget) part.forget()
    else kept.delete(view)
  }
  if (shown?.part.forget) return
  shown?.part.close?.()
  shown = undefined
}

function draw(): void {
  const { picture, loss, isLocal } = live
  showHeadline(live)
  showAccess(live)
  outagePart.update(loss)
  token.update()
  if (session !== live.session) forgetViews()
  session = live.session
  cacheNames.update(picture?.contents?.caches.map(({ name }) => name) ?? [])
  const [asked = ''] = location.hash.slice(1).split('?')
  const name = Object.hasOwn(views, asked) && (isLocal || !views[asked]?.isLocal) ? asked : 'overview'
  const wanted = views[name] as View
  questions.hidden = !wanted.isQuestion
  diagnose.ariaCurrent = wanted.isQuestion ? 'true' : null
  for (const each of links) {
    each.link.hidden = each.isLocal && !isLocal
    if (each.name === name) each.link.setAttribute('aria-current', 'page')
    else each.link.removeAttribute('aria-current')
  }
  const view = wanted.isPublic || !live.isLocked ? wanted : lockedView
  if (shown?.view !== view) {
    shown?.part.close?.()
    const part = kept.get(view) ?? (picture || (view.isLasting && session) ? view.make(live, experiment) : undefined)
    shown = part && { view, part }
    if (part && view.isKept) kept.set(view, part)
    content.replaceChildren(part?.element ?? '')
    document.title = [view.title, picture?.fleet ?? [], 'Ringhold'].flat().join(' · ')
  }
  content.classList.toggle('outdated', picture === undefined)
  if (picture) shown?.part.update(picture)
  else shown?.part.pause?.()
  updateGuarded(live)
}
