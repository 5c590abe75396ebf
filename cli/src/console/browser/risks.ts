/** The part of the Overview that says which failures the fleet survives, and lists its risks with their cures. */
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { type Component, el, setText } from './elements.ts'

export function risksPart(): Component<FleetSnapshot> {
  const [summary, list] = [el('p'), el('ul')]
  return {
    element: el('div', { class: 'part risks' }, el('h2', {}, 'Fault tolerance'), summary, list),
    update: ({ survival, risks }) => {
      setText(summary, survival.join(' '))
      while (list.children.length > risks.length) list.lastElementChild?.remove()
      for (const [at, { text, advice }] of risks.entries())
        setText(
          (list.children[at] as HTMLElement | undefined) ?? list.appendChild(el('li')),
          `Notice: ${text}. ${advice}`,
        )
      list.hidden = risks.length === 0
    },
  }
}
