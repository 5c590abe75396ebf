/**
 * Helpers for creating and updating DOM elements. Strings are always inserted as text, so cached data cannot inject
 * HTML.
 */
import type { FleetSnapshot } from '../fleet-snapshot.ts'

type Attributes = Readonly<Record<string, string | ((event: Event) => void)>>

/** Creates a DOM element. Attributes whose value is a function are added as event listeners. */
export function el<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly (Node | string)[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag)
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'string') element.setAttribute(name, value)
    else element.addEventListener(name, value)
  }
  element.append(...children)
  return element
}

/** Sets an element's text, but leaves the DOM untouched if the text has not changed. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text
}

/** Creates a form field with its label. The control must have an ID. */
export function field(title: string, control: HTMLElement): HTMLElement {
  return el('div', {}, el('label', { for: control.id }, title), control)
}

/** A DOM element together with the function that updates it from new data. */
export interface Component<T> {
  readonly element: HTMLElement
  update(item: T): void
  /** Releases the component's resources when its view is closed. */
  close?(): void
}

/** A view of the page. While the page has no current snapshot, only its children with the class `lasting` are shown. */
export interface ViewPart extends Component<FleetSnapshot> {
  /** Is called in place of `update` while the page has no current snapshot. */
  pause?(): void
  /** Drops what was read with the previous access token, or from the previous fleet. A view without this method is created again. */
  forget?(): void
}

/**
 * Renders a list with one component per key. Updates reuse the existing elements, which preserves focus and text
 * selection.
 */
export class KeyedList<T> {
  readonly #parent: Element
  readonly #keyOf: (item: T) => string
  readonly #make: (item: T) => Component<T>
  readonly #parts = new Map<string, Component<T>>()

  constructor(parent: Element, keyOf: (item: T) => string, make: (item: T) => Component<T>) {
    this.#parent = parent
    this.#keyOf = keyOf
    this.#make = make
  }

  update(items: readonly T[]): void {
    const keys = new Set(items.map(this.#keyOf))
    for (const [key, { element }] of this.#parts) {
      if (keys.has(key)) continue
      element.remove()
      this.#parts.delete(key)
    }
    for (const [index, item] of items.entries()) {
      const key = this.#keyOf(item)
      const part = this.#parts.get(key) ?? this.#make(item)
      this.#parts.set(key, part)
      if (this.#parent.children[index] !== part.element) {
        this.#parent.insertBefore(part.element, this.#parent.children[index] ?? null)
      }
      part.update(item)
    }
  }
}
