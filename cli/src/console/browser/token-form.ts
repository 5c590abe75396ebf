/**
 * The form that asks for an access token. The console server checks the access token, keeps it in memory and sends it to
 * the nodes.
 */
import { actionButton, failWith, guarded } from './actions.ts'
import { el, field } from './elements.ts'
import type { Live } from './live.ts'
import { StatusLine } from './status-line.ts'

export function tokenForm(live: Live): HTMLElement {
  const token = guarded(live, el('input', { id: 'token', type: 'password', required: '', autocomplete: 'off' }))
  const status = new StatusLine()
  const connect = () =>
    status.run('Connecting with this access token …', async () => {
      await live
        .ask('POST', '/token', { token: token.value.trim() })
        .catch(failWith('This access token was not accepted.'))
      token.value = ''
      return ''
    })
  const button = actionButton(live, 'Connect', connect, { type: 'submit', class: 'main' })
  return el('form', {}, el('div', { class: 'row' }, field('Access token', token), button), status.element)
}
