/** The headline above every view: the fleet's health, its notices with links to the details, and the page's access. */
import type { Condition, Notice } from '../fleet-snapshot.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'
import type { Live } from './live.ts'

type Line = Pick<Notice, 'text'> & Partial<Notice>

const headline = document.querySelector('#condition') as HTMLElement
const access = document.querySelector('#access') as HTMLElement
const content = el('span')
const lines = new KeyedList<Line>(content, ({ view, text }) => (view === undefined ? '' : text), lineOf)

const connecting: Condition = { level: 'busy', text: 'Connecting to the fleet …' }
const accessTexts = {
  valid: '',
  missing:
    'Read-only: to make changes in this tab, open the full address that the console printed, with its #key part.',
  outdated:
    'Read-only: the console has restarted, or this key is wrong. Paste the address from its latest start into this tab.',
}

/** Says why the page may not make changes, if that is so. */
export function showAccess({ key = 'valid' }: Live): void {
  setText(access, accessTexts[key])
}

/** Shows the fleet's condition and notices. A fleet with a notice is not called healthy. */
export function showHeadline({ picture, loss }: Live): void {
  const condition: Condition = picture?.condition ?? (loss ? { level: 'bad', text: loss.text } : connecting)
  const { level, text, isAllClear } = condition
  const notices = picture?.notices ?? []
  const hasNotices = notices.length > 0
  lines.update(isAllClear && hasNotices ? notices : [{ text }, ...notices])
  if (!content.isConnected) headline.replaceChildren(content)
  headline.dataset.level = level === 'good' && hasNotices ? 'notice' : level
}

function lineOf({ view }: Line): Component<Line> {
  const sentence = el('span')
  const link = view === undefined ? [] : [' ', el('a', { href: `#${view}` }, 'See why')]
  return { element: el('span', { class: 'finding' }, sentence, ...link), update: ({ text }) => setText(sentence, text) }
}
