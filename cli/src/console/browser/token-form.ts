/**
 * The form that sets or removes the access token, and the button that opens it. The console server checks the access
 * token, keeps it in memory and sends it to the nodes.
 */
import { actionButton, failWith, guarded } from './actions.ts'
import { el, field, setText } from './elements.ts'
import type { Live } from './live.ts'
import { StatusLine } from './status-line.ts'

export interface TokenForm {
  readonly element: HTMLElement
  readonly opener: HTMLElement
  update(): void
}

export function tokenForm(live: Live): TokenForm {
  const token = guarded(live, el('input', { id: 'token', type: 'password', required: '', autocomplete: 'off' }))
  const status = new StatusLine()
  let isOpen = false

  const toggle = () => {
    isOpen = !isOpen
    update()
    if (isOpen) token.focus()
  }
  const send = (loadingText: string, failure: string, body: object) =>
    status.run(loadingText, async () => {
      await live.ask('POST', '/token', body).catch(failWith(failure))
      token.value = ''
      isOpen = false
      return ''
    })
  const connect = () =>
    send('Connecting with this access token …', 'This access token was not accepted.', { token: token.value })
  const signOut = actionButton(live, 'Sign out', () => send('Signing out …', 'Signing out failed.', {}))
  const opener = el('button', { type: 'button', class: 'plain sign-in', hidden: '', click: toggle })
  const row = el(
    'div',
    { class: 'row' },
    field('Access token', token),
    actionButton(live, 'Connect', connect, { type: 'submit', class: 'main' }),
    signOut,
  )
  const element = el('form', { class: 'token', hidden: '' }, row, status.element)
  const update = () => {
    const isRequired = live.loss?.wantsToken === true
    element.hidden = !isOpen && !isRequired
    signOut.hidden = !live.hasToken
    opener.hidden = isRequired || !(isOpen || live.hasToken || live.picture?.hasTokens)
    opener.ariaExpanded = String(isOpen)
    setText(opener, live.hasToken ? 'Change access token' : 'Sign in')
  }
  return { element, opener, update }
}
