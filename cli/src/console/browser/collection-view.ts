/** Shows a hash, a set or a sorted set as a table with search and paging. A click on a name opens its form. */
import { countText, plural } from '../../output/format.ts'
import type { ElementPage, ElementRow, PageQuery } from '../collection-pages.ts'
import { actionButton, mayDiscard } from './actions.ts'
import { type CollectionKey, type ElementForm, elementForm, formatTitles, nounOf, shortText } from './element-form.ts'
import { el, field } from './elements.ts'
import { keyButton } from './key-links.ts'
import type { Live } from './live.ts'
import { StatusLine } from './status-line.ts'
import { Table, type TableColumn } from './table.ts'

export class CollectionView {
  readonly element: HTMLElement
  readonly collection: CollectionKey
  readonly #live: Live
  readonly #onChange: (size: number) => void
  readonly #search = el('input', { id: 'element-search', autocomplete: 'off', spellcheck: 'false' })
  readonly #order = el(
    'select',
    { id: 'element-order', change: () => this.#find() },
    el('option', { value: 'descending' }, 'Highest score first'),
    el('option', { value: 'ascending' }, 'Lowest score first'),
  )
  readonly #previous = el('button', { type: 'button', disabled: '', click: () => this.#turn(-1) }, 'Previous')
  readonly #next = el('button', { type: 'button', disabled: '', click: () => this.#turn(1) }, 'Next')
  readonly #editor = el('div')
  readonly #status = new StatusLine()
  readonly #table: Table<ElementRow>
  /** The query of the table. It is independent of the search form, which the user may have edited since. */
  #query: Required<PageQuery>
  #summary = ''
  #form: ElementForm | undefined

  /** `onChange` receives the number of elements after each change. */
  constructor(live: Live, collection: CollectionKey, onChange: (size: number) => void) {
    this.#live = live
    this.collection = collection
    this.#onChange = onChange
    this.#query = this.#enteredQuery()
    this.#table = new Table({
      label: collection.type === 'hash' ? 'Fields' : 'Members',
      class: 'entries',
      isPaged: true,
      keyOf: (row) => JSON.stringify(row),
      columns: columnsOf(collection, (row) => this.#edit(row)),
    })
    const add = actionButton(live, `Add ${nounOf(collection)}`, () => this.#edit(undefined))
    const submit = (event: Event) => {
      event.preventDefault()
      this.#find()
    }
    this.element = el(
      'div',
      { class: 'collection' },
      el(
        'form',
        { class: 'row', submit },
        field(collection.type === 'hash' ? 'Field or value contains' : 'Member contains', this.#search),
        collection.type === 'zset' ? field('Order', this.#order) : '',
        el('button', {}, 'Search'),
        add,
      ),
      this.#editor,
      el('div', { class: 'row pager' }, this.#status.element, this.#previous, this.#next),
      this.#table.element,
    )
  }

  /** Whether the form of an element has unsaved edits. */
  get isEdited(): boolean {
    return this.#form?.isEdited() ?? false
  }

  focus(): void {
    this.#search.focus()
  }

  /** Reads the current page again. `message` precedes the result in the status line, even if the read fails. */
  load(message = ''): void {
    void this.#status.run(`${message} Loading …`.trim(), async (signal) => {
      const found = await this.#readPage(signal).catch((error: Error) =>
        Promise.reject(new Error(`${message} ${error.message}`.trim())),
      )
      if (found.type !== this.collection.type) throw new Error('The key has another type now. Reload it.')
      this.#query = { ...this.#query, page: found.page }
      this.#table.update(found.rows)
      this.#previous.disabled = found.page === 0
      this.#next.disabled = found.offset + found.rows.length === found.matches
      this.#summary = summaryOf(found, nounOf(this.collection))
      return `${message} ${this.#summary}`.trim()
    })
  }

  #readPage(signal?: AbortSignal): Promise<ElementPage> {
    const { cache, key } = this.collection
    return this.#live.ask('POST', '/collections/page', { cache, key, ...this.#query }, signal)
  }

  #enteredQuery(): Required<PageQuery> {
    const descending = this.collection.type === 'zset' && this.#order.value === 'descending'
    return { search: this.#search.value, page: 0, descending }
  }

  #find(): void {
    this.#query = this.#enteredQuery()
    this.load()
  }

  #turn(pages: number): void {
    this.#query = { ...this.#query, page: Math.max(0, this.#query.page + pages) }
    this.load()
  }

  #edit(row: ElementRow | undefined): void {
    if (!mayDiscard(this.isEdited)) return
    const close = () => {
      if (form !== this.#form) return
      const hasFocus = this.#editor.contains(document.activeElement)
      this.#form = undefined
      this.#editor.replaceChildren()
      if (hasFocus) this.focus()
    }
    const onChange = (message: string, size: number) => {
      close()
      if (size > 0) this.load(message)
      this.#onChange(size)
    }
    const onCancel = () => {
      if (mayDiscard(this.isEdited)) close()
    }
    const { collection } = this
    const readSize = async () => (await this.#readPage()).size
    const form: ElementForm = elementForm(this.#live, { collection, row, onChange, onCancel, readSize })
    this.#form = form
    this.#editor.replaceChildren(form.element)
    // An earlier "Saved" would seem to be about this edit.
    this.#status.show(this.#summary)
    const inputs = [...form.element.querySelectorAll<HTMLElement>('textarea, input')]
    inputs.at(row ? -1 : 0)?.focus()
  }
}

/** The table leaves out the middle of a longer name. The form shows all of it. */
const nameCharsMax = 200

function columnsOf({ type }: CollectionKey, open: (row: ElementRow) => void): TableColumn<ElementRow>[] {
  const column = (title: string, classes: string, textOf: (row: ElementRow) => string | undefined) => ({
    title,
    class: classes,
    create: (row: ElementRow) => new Text(textOf(row)),
  })
  const name = {
    title: type === 'hash' ? 'Field' : 'Member',
    create: (row: ElementRow) => {
      const { text, format } = row.name
      const shown =
        text.length > nameCharsMax ? `${text.slice(0, nameCharsMax / 2)}…${text.slice(-nameCharsMax / 2)}` : text
      const button = keyButton(text === '' ? '“”' : shown, () => open(row))
      return el(
        'span',
        {},
        button,
        ' ',
        format === 'text' ? '' : el('span', { class: 'chip small' }, formatTitles[format]),
      )
    },
  }
  if (type === 'set') return [name]
  if (type === 'zset')
    return [
      name,
      column('Score', 'number wide', ({ value }) => value?.text),
      column('Rank', 'number slim', ({ rank }) => countText(rank)),
    ]
  return [
    name,
    column('Value', 'value', ({ value }) => value && shortText(value)),
    column('Type', 'slim', ({ value }) => value && formatTitles[value.format]),
  ]
}

function summaryOf({ size, matches, offset, rows }: ElementPage, noun: string): string {
  if (matches === 0) return `No match in ${plural(size, noun)}.`
  const among = matches === size ? '' : `${plural(matches, 'match', 'matches')} in `
  return `Showing ${countText(offset + 1)}–${countText(offset + rows.length)} of ${among}${plural(size, noun)}.`
}
