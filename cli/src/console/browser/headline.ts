/** The headline above every view: the fleet's health, and its notices with links to the details. */
import type { Condition, Notice } from '../fleet-snapshot.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'

type Line = Pick<Notice, 'text'> & Partial<Notice>

const headline = document.querySelector('#condition') as HTMLElement
const content = el('span')
const lines = new KeyedList<Line>(content, ({ view, text }) => (view === undefined ? '' : text), lineOf)

/** Shows a condition and the notices. A fleet with a notice is not called healthy. */
export function showHeadline({ level, text }: Condition, notices: readonly Notice[]): void {
  const isReplaced = level === 'good' && notices.length > 0
  lines.update(isReplaced ? notices : [{ text }, ...notices])
  if (!content.isConnected) headline.replaceChildren(content)
  headline.dataset.level = isReplaced ? 'notice' : level
}

function lineOf({ view }: Line): Component<Line> {
  const sentence = el('span')
  const link = view === undefined ? [] : [' ', el('a', { href: `#${view}` }, 'See why')]
  return { element: el('span', { class: 'finding' }, sentence, ...link), update: ({ text }) => setText(sentence, text) }
}
