/** The controls that change a fleet. Each one follows the page's access, and a button acts once. */
import { el } from './elements.ts'
import { type Live, RequestError } from './live.ts'

type Control = HTMLButtonElement | HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement

/**
 * Creates a button that runs a task, which reports its own result. It ignores the second click of a double click, and
 * every click while the task runs. With the type `submit`, Enter in its form clicks it too.
 */
export function actionButton(
  live: Live,
  text: string,
  task: () => Promise<void> | void,
  attributes: Readonly<Record<string, string>> = {},
): HTMLButtonElement {
  const click = async (event: Event) => {
    event.preventDefault()
    if ((event as MouseEvent).detail > 1 || button.ariaDisabled === 'true' || button.hidden) return
    if (button.type === 'submit' && !button.form?.reportValidity()) return
    // A disabled button would lose the focus.
    button.ariaDisabled = 'true'
    try {
      await task()
    } finally {
      button.ariaDisabled = null
    }
  }
  const button = el('button', { type: 'button', ...attributes, click }, text)
  return guarded(live, button)
}

/** Makes a control usable only while the page may make changes, or never if `isFixed` is true. */
export function guarded<T extends Control>(live: Live, control: T, isFixed = false): T {
  control.dataset.guard = isFixed ? 'fixed' : 'key'
  updateControl(live, control)
  return control
}

/** Brings all guarded controls up to date with the page's access. */
export function updateGuarded(live: Live): void {
  for (const control of document.querySelectorAll<Control>('[data-guard]')) updateControl(live, control)
}

function updateControl({ canChange }: Live, control: Control): void {
  control.toggleAttribute(
    'readOnly' in control ? 'readonly' : 'disabled',
    !canChange || control.dataset.guard === 'fixed',
  )
  if (canChange) control.removeAttribute('title')
  else control.title = 'This page is read-only.'
}

/** Returns whether an editor may drop its contents. If they are edited, it asks the user. */
export function mayDiscard(isEdited: boolean): boolean {
  return !isEdited || confirm('Discard your unsaved edits?')
}

/**
 * Rethrows an error with a sentence before it, which says what it means for the user's action. `inDoubt` is the sentence
 * for a request that may have taken effect.
 */
export function failWith(outcome: string, inDoubt = outcome): (error: Error) => never {
  return (error) => {
    throw new Error(`${error instanceof RequestError && error.isInDoubt ? inDoubt : outcome} ${error.message}`)
  }
}

/** Rethrows the error of a save. */
export const failSave = failWith('Saving failed.', 'The change may have been saved; select Reload to find out.')
