/** The form that adds, changes or removes one field of a hash, or one member of a set or a sorted set. */
import type { ElementEdit, ElementResult } from '../collection-edits.ts'
import type { ElementPage, ElementRow } from '../collection-pages.ts'
import { nameText } from '../name-text.ts'
import type { Cell } from '../value-text.ts'
import { actionButton, failSave, guarded } from './actions.ts'
import { el, field } from './elements.ts'
import { visibleText } from './key-links.ts'
import type { Live } from './live.ts'
import { StatusLine } from './status-line.ts'

export interface CollectionKey {
  readonly cache: string
  readonly key: string
  readonly type: ElementPage['type']
}

export interface ElementFormOptions {
  readonly collection: CollectionKey
  /** The element to show, or undefined for a new one. */
  readonly row: ElementRow | undefined
  /** Receives a sentence about the change, and the number of elements that are left. */
  readonly onChange: (message: string, size: number) => void
  readonly onCancel: () => void
  /** Returns the current number of elements. */
  readonly readSize: () => Promise<number>
}

export interface ElementForm {
  readonly element: HTMLFormElement
  isEdited(): boolean
}

export const formatTitles: Readonly<Record<Cell['format'], string>> = {
  text: 'text',
  crlf: 'text with CRLF',
  mixed: 'text with CR as ␍',
  base64: 'base64',
  number: 'number',
  json: 'JSON',
}

const nameFormats = ['text', 'crlf', 'mixed', 'base64'] as const
/** The number of characters of a name or a value that tables and messages show. The form shows all of them. */
const shortChars = 200
const linesMax = 10

export function shortText({ text }: Cell): string {
  return visibleText(text.slice(0, shortChars)) + (text.length > shortChars ? '…' : '')
}

export function nounOf({ type }: CollectionKey): string {
  return type === 'hash' ? 'field' : 'member'
}

export function elementForm(live: Live, options: ElementFormOptions): ElementForm {
  const { collection, row, onChange, onCancel, readSize } = options
  const noun = nounOf(collection)
  const name = cellInput(live, 'Name', nameFormats, row?.name)
  const value = valueInput(live, collection, row?.value)
  const status = new StatusLine()
  let shown = row?.value

  const send = (edit: Omit<ElementEdit, 'type'>) =>
    status.run('Saving …', async () => {
      const question = `This is the last ${noun}. Remove it, and delete the key “${nameText(collection.key)}”?`
      if (edit.action === 'remove' && (await readSize()) === 1 && !confirm(question)) return 'Nothing was removed.'
      const reply = await live
        .ask<ElementResult>('POST', '/collections/element', { ...collection, ...edit })
        .catch(failSave)
      const advice = edit.action === 'remove' ? 'Remove it again to confirm.' : 'Save again to overwrite it.'
      switch (reply.result) {
        case 'saved':
          onChange(
            `${edit.action === 'remove' ? 'Removed' : 'Saved'} “${shortText(edit.newName ?? edit.name)}”.`,
            reply.size,
          )
          return ''
        case 'unchanged':
          return `Already saved. You have not changed the ${noun}.`
        case 'taken':
          throw new Error(`Not saved: a ${noun} with this name already exists.`)
        case 'missing':
          throw new Error(`Not saved: the ${noun} was removed after you opened it.`)
        case 'conflict':
          // The second attempt is unconditional, because a busy element would never pass the check.
          shown = undefined
          throw new Error(
            `Not saved: another client has changed this ${noun} to “${shortText(reply.current)}”. ${advice}`,
          )
      }
    })
  const store = () =>
    row === undefined
      ? send({ action: 'add', name: name.read(), value: value?.read() })
      : send({ action: 'change', name: row.name, newName: name.edited(), value: value?.edited(), shown })
  const remove = row && actionButton(live, `Remove ${noun}`, () => send({ action: 'remove', name: row.name, shown }))
  if (shown?.codec) status.show(`The value is encoded as ${shown.codec}, and keeps that codec.`)

  const save = actionButton(live, `Save ${noun}`, store, { type: 'submit', class: 'main' })
  // A text area with one line looks like an input field, so Enter saves there too. Shift+Enter adds a line.
  const keydown = (event: Event) => {
    const { key, shiftKey, isComposing, target } = event as KeyboardEvent
    if (key === 'Escape' && !isComposing) {
      event.stopPropagation()
      onCancel()
    }
    if (key !== 'Enter' || shiftKey || isComposing) return
    if (!(target instanceof HTMLTextAreaElement) || target.value.includes('\n')) return
    event.preventDefault()
    save.click()
  }

  const element = el(
    'form',
    { class: 'element', 'aria-label': row ? `Edit ${noun}` : `New ${noun}`, keydown },
    name.element,
    value?.element ?? '',
    status.element,
    el('div', { class: 'row' }, save, remove ?? '', el('button', { type: 'button', click: onCancel }, 'Cancel')),
  )
  const isEdited = (input: CellInput | undefined) => (row ? input?.edited() !== undefined : Boolean(input?.read().text))
  return { element, isEdited: () => [name, value].some(isEdited) }
}

interface CellInput {
  readonly element: HTMLElement
  read(): Cell
  /** Returns the cell if the user has changed it. */
  edited(): Cell | undefined
}

function valueInput(live: Live, { type }: CollectionKey, cell: Cell | undefined): CellInput | undefined {
  if (type === 'hash') return cellInput(live, 'Value', [...nameFormats, 'number', 'json'], cell)
  return type === 'zset' ? cellInput(live, 'Score', ['number'], cell) : undefined
}

function cellInput(live: Live, title: string, formats: readonly Cell['format'][], cell: Cell | undefined): CellInput {
  const id = `element-${title.toLowerCase()}`
  const hasChoice = formats.length > 1
  const rows = String(cell?.text.split('\n', linesMax).length ?? 1)
  const text = hasChoice ? el('textarea', { id, rows, spellcheck: 'false' }) : el('input', { id, autocomplete: 'off' })
  const format = el(
    'select',
    { id: `${id}-type` },
    ...formats.map((value) => el('option', { value }, formatTitles[value])),
  )
  for (const control of [text, format]) guarded(live, control)
  if (cell !== undefined) {
    text.value = cell.text
    format.value = cell.format
  }
  const read = (): Cell => ({ text: text.value, format: format.value as Cell['format'], codec: cell?.codec })
  return {
    element: el('div', { class: 'row fields' }, field(title, text), hasChoice ? field(`${title} type`, format) : ''),
    read,
    edited: () => (text.value === cell?.text && format.value === cell.format ? undefined : read()),
  }
}
