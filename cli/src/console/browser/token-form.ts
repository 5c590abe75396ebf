/**
 * The form that asks for an access token. The console server keeps the access token in memory and sends it to the
 * nodes.
 */
import { el } from './elements.ts'
import type { Live } from './live.ts'

export function tokenForm(live: Live): HTMLElement {
  const token = el('input', { id: 'token', type: 'password', required: '', autocomplete: 'off' })
  const note = el('p', { role: 'status', class: 'quiet' })
  const use = el('button', { class: 'main' }, 'Connect')
  const submit = async (event: Event) => {
    event.preventDefault()
    try {
      await live.ask('POST', '/token', { token: token.value })
      note.textContent = 'Connecting with this access token …'
    } catch (error) {
      note.textContent = (error as Error).message
    }
  }
  return el(
    'form',
    { submit },
    el('div', { class: 'row' }, el('div', {}, el('label', { for: 'token' }, 'Access token'), token), use),
    note,
  )
}
