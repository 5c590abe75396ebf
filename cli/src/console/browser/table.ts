/** The console's tables. A click on a column's title sorts by it, and only the first rows of a long list are drawn. */
import { countText, percentText } from '../../output/format.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'

/** The number of rows that a table draws at first, and that its button adds. */
const rowsPerStep = 100

type SortValue = string | number | undefined

export interface TableColumn<T> {
  readonly title: string
  /** The CSS classes of the column's cells. */
  readonly class?: string
  /** Returns the value to sort by. A column without it cannot be sorted. */
  readonly value?: (item: T) => SortValue
  /** Whether the first click puts the largest value on top. */
  readonly isDescending?: boolean
  /** Creates the contents of a cell, once for each row. */
  readonly create?: (item: T) => Node
  /** Updates a cell whenever the table gets new data. */
  readonly update?: (cell: HTMLElement, item: T) => void
}

export function textColumn<T>(title: string, value: (item: T) => string, classes = ''): TableColumn<T> {
  return { title, class: classes, value, update: (cell, item) => setText(cell, value(item)) }
}

export function numberColumn<T>(
  title: string,
  value: (item: T) => number | undefined,
  format: (value: number) => string = countText,
  classes = '',
): TableColumn<T> {
  const update = (cell: HTMLElement, item: T) => {
    const number = value(item)
    setText(cell, number === undefined ? '–' : format(number))
  }
  return { title, class: `number ${classes}`, value, isDescending: true, update }
}

/** Returns a column that shows a fraction as a percentage with a bar. */
export function shareColumn<T>(title: string, value: (item: T) => number | undefined, classes = ''): TableColumn<T> {
  const column = numberColumn(title, value, percentText, `share ${classes}`)
  const update = (cell: HTMLElement, item: T) => {
    column.update?.(cell, item)
    cell.style.setProperty('--share', `${100 * (value(item) ?? 0)}%`)
  }
  return { ...column, update }
}

export interface TableOptions<T> {
  /** The table's name for screen readers. */
  readonly label: string
  readonly class?: string
  readonly columns: readonly TableColumn<T>[]
  /** Returns a string that identifies a row across updates. */
  readonly keyOf: (item: T) => string
  /** Whether to draw all rows, because the caller loads them page by page. */
  readonly isPaged?: boolean
}

/** Sorts "node-2" before "node-10". */
const collator = new Intl.Collator('en-US', { numeric: true })

export class Table<T> implements Component<readonly T[]> {
  /** The table with its button. It is hidden while there are no rows. */
  readonly element: HTMLElement
  readonly #heads: ReadonlyMap<TableColumn<T>, HTMLElement>
  readonly #rows: KeyedList<T>
  readonly #more = el('button', { type: 'button', class: 'more', click: () => this.#extend() })
  #items: readonly T[] = []
  #order: { readonly column: TableColumn<T>; readonly isDescending: boolean } | undefined
  #rowCount: number

  constructor({ label, class: classes = '', columns, keyOf, isPaged }: TableOptions<T>) {
    const body = el('tbody')
    this.#rowCount = isPaged ? Number.POSITIVE_INFINITY : rowsPerStep
    this.#heads = new Map(columns.map((column) => [column, this.#headOf(column)]))
    this.#rows = new KeyedList(body, keyOf, (item) => rowOf(columns, item))
    const head = el('thead', {}, el('tr', {}, ...this.#heads.values()))
    this.element = el(
      'div',
      { hidden: '' },
      el('table', { class: classes, 'aria-label': label }, head, body),
      this.#more,
    )
  }

  update(items: readonly T[]): void {
    this.#items = items
    const focused = document.activeElement as HTMLElement | null
    this.#rows.update(this.#sorted().slice(0, this.#rowCount))
    // A row loses the focus when it moves.
    if (focused !== document.activeElement) focused?.focus({ preventScroll: true })
    this.element.hidden = items.length === 0
    this.#more.hidden = items.length <= this.#rowCount
    if (!this.#more.hidden)
      setText(this.#more, `Show more (${countText(this.#rowCount)} of ${countText(items.length)})`)
  }

  #headOf(column: TableColumn<T>): HTMLElement {
    const title = column.value
      ? el('button', { type: 'button', class: 'plain sort', click: () => this.#sortBy(column) }, column.title)
      : column.title
    return el('th', { scope: 'col', class: column.class ?? '' }, title)
  }

  #sortBy(column: TableColumn<T>): void {
    const isDescending = this.#order?.column === column ? !this.#order.isDescending : column.isDescending === true
    this.#order = { column, isDescending }
    for (const head of this.#heads.values()) head.removeAttribute('aria-sort')
    this.#heads.get(column)?.setAttribute('aria-sort', isDescending ? 'descending' : 'ascending')
    this.update(this.#items)
  }

  #extend(): void {
    this.#rowCount += rowsPerStep
    this.update(this.#items)
  }

  #sorted(): readonly T[] {
    if (this.#order === undefined) return this.#items
    const { column, isDescending } = this.#order
    return this.#items
      .map((item) => ({ item, value: column.value?.(item) }))
      .sort((a, b) => compare(a.value, b.value, isDescending ? -1 : 1))
      .map(({ item }) => item)
  }
}

/** Compares two values of a column. Absent values come last in both directions. */
function compare(a: SortValue, b: SortValue, direction: number): number {
  if (a === b) return 0
  if (a === undefined || b === undefined) return a === undefined ? 1 : -1
  return direction * (typeof a === 'number' ? a - Number(b) : collator.compare(a, String(b)))
}

function rowOf<T>(columns: readonly TableColumn<T>[], first: T): Component<T> {
  const cells = columns.map((column, index) => {
    // A narrow screen stacks the cells of some tables, and labels each with its `data-title`.
    const attributes = { class: column.class ?? '', 'data-title': column.title }
    const cell = index === 0 ? el('th', { scope: 'row', ...attributes }) : el('td', attributes)
    if (column.create) cell.append(column.create(first))
    return { column, cell }
  })
  return {
    element: el('tr', {}, ...cells.map(({ cell }) => cell)),
    update: (item) => {
      for (const { column, cell } of cells) column.update?.(cell, item)
    },
  }
}
