/** The form for viewing, editing and deleting one entry. It shows the value, version and TTL. */
import { el } from './elements.ts'
import type { Live } from './live.ts'

/** The result of one command in a batch, together with its key. */
export interface Entry {
  readonly key: string
  readonly status: number
  /** The error message, if the command failed. */
  readonly detail?: string
  readonly etag?: string
  readonly ttlMs?: number
  readonly contentType?: string
  readonly value?: unknown
  readonly base64?: string
}

export interface EntryFormOptions {
  readonly pathOf: (what: string) => string
  readonly read: (keys: readonly string[]) => Promise<Entry[]>
  /** Called after the form has stored or deleted an entry. */
  readonly onChange: () => void
}

/** Returns an entry's value for display. Binary values are shown in base64. */
export function textOf({ value, base64 }: Entry): string {
  if (base64 !== undefined) return plainText(base64) ?? base64
  return typeof value === 'string' ? value : JSON.stringify(value, undefined, 2)
}

/** Decodes a base64 value if it is printable UTF-8, because text is often stored without a text content type. */
function plainText(base64: string): string | undefined {
  try {
    const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    return /[^\P{Cc}\t\n]/u.test(text) ? undefined : text
  } catch {
    return undefined
  }
}

function isShownAsText({ base64 }: Entry): boolean {
  return base64 === undefined || plainText(base64) !== undefined
}

/** Formats an entry's remaining TTL. */
export function timeText(ms: number | undefined): string {
  if (ms === undefined) return 'none'
  for (const [unit, size] of units) if (ms >= 2 * size) return `${Math.round(ms / size)} ${unit}`
  return `${Math.ceil(ms / 1000)} s`
}

const units = [
  ['days', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
] as const

export class EntryForm {
  readonly element: HTMLFormElement
  readonly #live: Live
  readonly #options: EntryFormOptions
  readonly #key = el('input', { id: 'entry-key', required: '', autocomplete: 'off', spellcheck: 'false' })
  readonly #value = el('textarea', { id: 'entry-value', rows: '6', spellcheck: 'false' })
  readonly #type = el('input', { id: 'entry-type', placeholder: 'text/plain', autocomplete: 'off' })
  readonly #ttl = el('input', { id: 'entry-ttl', type: 'number', min: '1', placeholder: 'none' })
  readonly #note = el('p', { role: 'status', class: 'quiet' })
  readonly #delete = el('button', { type: 'button', click: () => this.#run(() => this.#remove()) }, 'Delete')
  #opened: Entry | undefined

  constructor(live: Live, options: EntryFormOptions) {
    this.#live = live
    this.#options = options
    const store = el('button', { class: 'main' }, 'Save')
    if (!live.canChange) for (const button of [store, this.#delete]) button.disabled = true
    const field = (title: string, input: HTMLElement) => el('div', {}, el('label', { for: input.id }, title), input)
    this.element = el(
      'form',
      { class: 'entry', hidden: '', submit: (event) => this.#submit(event) },
      field('Key', this.#key),
      field('Value', this.#value),
      el('div', { class: 'row' }, field('Content type', this.#type), field('TTL in seconds', this.#ttl)),
      this.#note,
      el(
        'div',
        { class: 'row' },
        store,
        this.#delete,
        el('button', { type: 'button', click: () => this.close() }, 'Close'),
      ),
    )
  }

  /** Opens the form with a key's current value, or with empty fields for a new entry if `key` is undefined. */
  async open(key: string | undefined): Promise<void> {
    this.element.hidden = false
    this.#opened = undefined
    this.#key.value = key ?? ''
    this.#key.readOnly = key !== undefined
    for (const field of [this.#value, this.#type, this.#ttl]) field.value = ''
    this.#note.textContent = ''
    this.#delete.hidden = key === undefined
    if (key === undefined) this.#key.focus()
    else await this.#run(() => this.#load(key))
  }

  close(): void {
    this.element.hidden = true
  }

  async #load(key: string): Promise<string> {
    const [entry] = (await this.#options.read([key])) as [Entry]
    if (entry.status !== 200) throw new Error(entry.detail ?? 'The key no longer exists.')
    this.#opened = entry
    this.#key.readOnly = true
    this.#delete.hidden = false
    this.#value.value = textOf(entry)
    this.#type.value = entry.contentType ?? ''
    this.#ttl.value = entry.ttlMs === undefined ? '' : String(Math.ceil(entry.ttlMs / 1000))
    this.#value.focus()
    const coding = isShownAsText(entry) ? '' : ' The value is binary, so it is shown in base64.'
    return `Version ${entry.etag?.replaceAll('"', '')}, TTL: ${timeText(entry.ttlMs)}.${coding}`
  }

  #submit(event: Event): void {
    event.preventDefault()
    void this.#run(() => this.#store())
  }

  async #store(): Promise<string> {
    const [text, contentType] = [this.#value.value, this.#type.value.trim()]
    const isText = this.#opened === undefined || isShownAsText(this.#opened)
    await this.#command({
      type: 'set',
      ...(isText ? { value: text } : { base64: text }),
      ...(contentType !== '' && { contentType }),
      ...(this.#ttl.value !== '' && { ttlMs: Number(this.#ttl.value) * 1000 }),
      // Write conditionally, so that a concurrent change by another client is not silently overwritten.
      ...(this.#opened?.etag !== undefined ? { ifMatch: this.#opened.etag } : { ifNoneMatch: '*' }),
    })
    this.#options.onChange()
    await this.#load(this.#key.value)
    return 'Saved.'
  }

  async #remove(): Promise<string> {
    await this.#command({ type: 'delete' })
    this.#options.onChange()
    this.close()
    return ''
  }

  async #command(command: object): Promise<void> {
    const commands = [{ ...command, key: this.#key.value }]
    const { outcomes } = await this.#live.ask<{ outcomes: [Entry] }>('POST', this.#options.pathOf('batch'), {
      commands,
    })
    const [{ status, detail }] = outcomes
    if (status === 412)
      throw new Error('Not saved: another client has written this key. Open it from the list to see its current value.')
    if (status >= 400) throw new Error(detail)
  }

  async #run(task: () => Promise<string>): Promise<void> {
    try {
      this.#note.textContent = await task()
      delete this.#note.dataset.level
    } catch (error) {
      this.#note.textContent = (error as Error).message
      this.#note.dataset.level = 'bad'
    }
  }
}
