/** The common part of the Diagnose views: a form that requests an answer, its status, the answer and its notes. */
import type { Answer, Question } from '../answers.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { AddressFields, type Fields } from './address-fields.ts'
import { type Component, el } from './elements.ts'
import type { Live } from './live.ts'
import { StatusLine } from './status-line.ts'

export interface QuestionOptions<Q extends Question> {
  readonly question: Q
  readonly fields: readonly HTMLElement[]
  /** The controls of those fields, by the name of the request's parameter. */
  readonly inputs: Fields
  readonly action: string
  readonly loadingText: string
  /**
   * The text to show until the user submits the form. Without it, the view requests its answer when it opens, and keeps
   * its fields in the address.
   */
  readonly idleText?: string
  /** The elements that show an answer. */
  readonly parts: readonly HTMLElement[]
  /** Draws an answer, and returns a sentence that sums it up. */
  readonly show: (answer: Answer<Q>, query: Record<string, string>) => string
}

export interface QuestionView extends Component<FleetSnapshot> {
  /** Requests the answer again. */
  ask(): void
}

export function questionView<Q extends Question>(live: Live, options: QuestionOptions<Q>): QuestionView {
  const { idleText, inputs } = options
  const address = idleText === undefined ? new AddressFields(options.question, inputs) : undefined
  const status = new StatusLine()
  const notes = el('div')
  const result = el('div', { hidden: '' }, notes, ...options.parts)
  const button = el('button', { class: 'main' }, options.action)
  const ask = () => {
    // The previous answer is hidden, because it may be for another query.
    if (result.contains(document.activeElement)) button.focus()
    result.hidden = true
    if (inputs.cache) inputs.cache.value = inputs.cache.value.trim()
    address?.write()
    void status.run(options.loadingText, async (signal) => {
      const query = Object.fromEntries(Object.entries(inputs).map(([name, { value }]) => [name, value]))
      const path = `/answers/${options.question}?${new URLSearchParams(query)}`
      // A browser has six connections to the console for all its tabs, so tabs take turns with each slow question.
      const answer = await navigator.locks.request(options.question, { signal }, () =>
        live.ask<Answer<Q>>('POST', path, undefined, signal),
      )
      notes.replaceChildren(...answer.notes.map((note) => el('p', { class: 'note' }, note)))
      result.hidden = false
      return `${options.show(answer, query)} Updated at ${clockText(Date.now())}.`
    })
  }
  const submit = (event: Event) => {
    event.preventDefault()
    ask()
  }
  status.show(idleText ?? '')
  return {
    element: el(
      'section',
      {},
      el('form', { class: 'row query', submit }, ...options.fields, button),
      status.element,
      result,
    ),
    ask,
    update: () => {
      if (address?.read()) ask()
    },
    close: () => {
      status.abort()
      if (result.hidden) status.show(idleText ?? '')
    },
  }
}

export function filterInput(id: string, placeholder: string): HTMLInputElement {
  return el('input', { id, placeholder, autocomplete: 'off', spellcheck: 'false' })
}

/** Formats a time in milliseconds since the Unix epoch as the local time of day, with the date unless it is today. */
export function clockText(at: number): string {
  const date = new Date(at)
  const day = date.toDateString() === new Date().toDateString() ? '' : date.toDateString().slice(4, 11)
  return day + date.toTimeString().slice(0, 8)
}
