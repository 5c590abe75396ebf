/** Keeps the fields of a view in the address, as in `#ring?cache=shop&key=a`, so that Back and a reload restore them. */

export type Fields = Readonly<Record<string, HTMLInputElement | HTMLSelectElement>>

export class AddressFields {
  readonly #view: string
  readonly #fields: Fields
  readonly #defaults: ReadonlyMap<string, string>
  /** The URL fragment that the fields agree with. */
  #fragment: string | undefined

  /** The current values of the fields are their defaults, which the address leaves out. */
  constructor(view: string, fields: Fields) {
    this.#view = view
    this.#fields = fields
    this.#defaults = new Map(Object.entries(fields).map(([name, { value }]) => [name, value]))
  }

  /** Fills the fields if the address has changed, and returns whether it has. */
  read(): boolean {
    if (location.hash === this.#fragment) return false
    this.#fragment = location.hash
    const given = new URLSearchParams(location.hash.slice(`#${this.#view}`.length))
    for (const [name, field] of Object.entries(this.#fields))
      field.value = given.get(name) ?? this.#defaults.get(name) ?? ''
    return true
  }

  write(): void {
    if (location.hash !== this.#fragment) return
    const changed = Object.entries(this.#fields).filter(([name, { value }]) => value !== this.#defaults.get(name))
    const query = new URLSearchParams(changed.map(([name, { value }]) => [name, value]))
    history.replaceState(undefined, '', query.size === 0 ? `#${this.#view}` : `#${this.#view}?${query}`)
    this.#fragment = location.hash
  }
}
