/** The form for viewing, editing and deleting one entry. Saving sends only the fields that the user has changed. */

import { durationText, parseDuration, plural } from '../../output/format.ts'
import type { SettingsEdit } from '../collection-edits.ts'
import type { EntryEdit, ShownEntry } from '../entries.ts'
import type { EntryFacts } from '../entry-facts.ts'
import { brokenJsonReason, type FormattedJson, formatJson, isJsonType } from '../json-layout.ts'
import { nameText } from '../name-text.ts'
import { actionButton, failSave, failWith, guarded, mayDiscard } from './actions.ts'
import { CollectionView } from './collection-view.ts'
import { nounOf } from './element-form.ts'
import { el, field } from './elements.ts'
import { visibleText } from './key-links.ts'
import type { Live } from './live.ts'
import { StatusLine } from './status-line.ts'

/** Formats a duration roughly, such as an entry's remaining TTL. */
export function timeText(ms: number | undefined): string {
  if (ms === undefined || ms === Number.POSITIVE_INFINITY) return 'none'
  for (const [unit, size] of units) if (ms >= 2 * size) return `${Math.round(ms / size)} ${unit}`
  return `${Math.ceil(ms / 1000)} s`
}

const units = [
  ['days', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
] as const

const notes: Partial<Record<ShownEntry['encoding'] | EntryFacts['type'], string>> = {
  base64: ' The value is binary, so it is shown in base64.',
  mixed: ' The text has mixed line endings, so each carriage return is shown as ␍.',
  limiter: " The key is a rate limiter's bucket. Deleting it refills the bucket.",
  lock: ' The key is a lock. Deleting it lets another client take the lock while this holder may still be working.',
  group: ' The value is a group, whose Redis keys are shown as JSON. Change them with a Redis client.',
}

const jsonNote = ' The JSON is indented here, and stored on one line.'

/** The height of the Value field in lines. It grows with the value. */
const valueLines = { min: 6, max: 20 }

/** How often a save is tried while other clients keep renewing the key's TTL. */
const savesMax = 5

type Field = HTMLInputElement | HTMLTextAreaElement

/**
 * The entry that the form shows. `key` is undefined for a new key, and `entry` is undefined until it has been loaded.
 */
interface Target {
  readonly cache: string
  key?: string | undefined
  entry?: ShownEntry | undefined
  json?: FormattedJson | undefined
  view?: CollectionView | undefined
}

export interface EntryFormListeners {
  /** Is called after the form has tried to change an entry, with a sentence if the form can no longer show the result. */
  readonly onChange: (message: string, level?: 'bad') => void
  /** Is called when the form shows another key, or closes. */
  readonly onToggle: () => void
  /** Is called when the form closes while it has the focus, with the key that it showed. */
  readonly onLeave: (key: string | undefined) => void
}

export class EntryForm {
  readonly element: HTMLElement
  readonly #live: Live
  readonly #listeners: EntryFormListeners
  readonly #title = el('h3')
  readonly #key = el('input', {
    id: 'entry-key',
    form: 'entry-form',
    required: '',
    autocomplete: 'off',
    spellcheck: 'false',
  })
  readonly #keyField = field('Key', this.#key)
  readonly #value = el('textarea', { id: 'entry-value', spellcheck: 'false' })
  readonly #valueField = field('Value', this.#value)
  /** Holds the table of a collection, or the facts about a limiter or a lock, in place of the Value field. */
  readonly #contents = el('div')
  readonly #type = el('input', { id: 'entry-type', placeholder: 'text/plain', autocomplete: 'off' })
  readonly #ttl = el('input', { id: 'entry-ttl', autocomplete: 'off', spellcheck: 'false' })
  readonly #tags = el('textarea', { id: 'entry-tags', rows: '2', placeholder: 'one per line', spellcheck: 'false' })
  readonly #status = new StatusLine()
  readonly #save: HTMLButtonElement
  readonly #delete: HTMLButtonElement
  readonly #reload = el(
    'button',
    { type: 'button', click: () => mayDiscard(this.isEdited) && this.#refresh() },
    'Reload',
  )
  /** The text of each field right after the entry was loaded, from which the form tells what the user has changed. */
  #loaded = new Map<Field, string>()
  /** Whether the user has typed a TTL. The same duration counts as a change, because the entry's TTL has fallen since. */
  #isTtlTyped = false
  #target: Target = { cache: '' }

  constructor(live: Live, listeners: EntryFormListeners) {
    this.#live = live
    this.#listeners = listeners
    this.#save = actionButton(live, 'Save', () => this.#change('Saving …', () => this.#store()), {
      type: 'submit',
      class: 'main',
    })
    this.#delete = actionButton(live, 'Delete', () => this.#remove())
    this.#ttl.addEventListener('input', () => {
      this.#isTtlTyped = true
    })
    const form = el(
      'form',
      { id: 'entry-form' },
      this.#valueField,
      el(
        'div',
        { class: 'row fields' },
        field('Content type', this.#type),
        field('TTL, such as 30s or 2h', this.#ttl),
        field('Tags', this.#tags),
      ),
      this.#status.element,
      el(
        'div',
        { class: 'row' },
        this.#save,
        this.#delete,
        this.#reload,
        el('button', { type: 'button', click: () => this.close() }, 'Close'),
      ),
    )
    const keydown = (event: Event) => {
      const { key, isComposing } = event as KeyboardEvent
      if (key === 'Escape' && !isComposing) this.close()
    }
    const parts = [this.#title, this.#keyField, this.#contents, form]
    this.element = el('div', { class: 'entry', hidden: '', tabindex: '-1', keydown }, ...parts)
  }

  /** The key that the form shows. Undefined if it is closed, or shows a new key. */
  get key(): string | undefined {
    return this.element.hidden ? undefined : this.#target.key
  }

  /** Whether the form has edits that are not saved. */
  get isEdited(): boolean {
    if (this.element.hidden) return false
    return this.#target.view?.isEdited || [...this.#loaded.keys()].some((field) => this.#isChanged(field))
  }

  /**
   * Opens the form with a key's current value, or with empty fields for a new entry if `key` is undefined. It does nothing
   * if the user wants to keep unsaved edits.
   */
  async open(cache: string, key: string | undefined, takesFocus = true): Promise<void> {
    if (!mayDiscard(this.isEdited)) return
    this.element.hidden = false
    this.#target = { cache, key }
    this.#listeners.onToggle()
    this.#show(undefined)
    this.#status.abort()
    this.#status.show('')
    if (key === undefined) this.#key.focus()
    else {
      if (takesFocus) this.element.focus()
      await this.#refresh()
    }
  }

  /** Reads the entry again, unless that would drop unsaved edits. */
  reread(): void {
    if (this.key === undefined || this.isEdited) return
    void this.open(this.#target.cache, this.key, this.element.contains(document.activeElement))
  }

  /** Closes the form. Returns false, and stays open, if the user wants to keep unsaved edits. */
  close(): boolean {
    if (!mayDiscard(this.isEdited)) return false
    this.#hide()
    return true
  }

  /** Closes the form if it shows an entry that has just been deleted. */
  closeIf(cache: string, isDeleted: (entry: ShownEntry) => boolean): void {
    const { entry } = this.#target
    if (cache === this.#target.cache && entry && isDeleted(entry)) this.#hide()
  }

  #hide(): void {
    const hasFocus = this.element.contains(document.activeElement)
    const { key } = this.#target
    this.element.hidden = true
    this.#target = { cache: '' }
    // The entry must not stay in the hidden form, because the next access token may not be allowed to read it.
    this.#show(undefined)
    this.#status.abort()
    this.#status.show('')
    this.#listeners.onToggle()
    if (hasFocus) this.#listeners.onLeave(key)
  }

  #isChanged(field: Field): boolean {
    return field.value !== this.#loaded.get(field) || (field === this.#ttl && this.#isTtlTyped && field.value !== '')
  }

  #refresh(): Promise<void> {
    // A reload drops the edits of a collection's element too.
    if (this.#target.view?.isEdited) this.#target.view = undefined
    const target = this.#target
    return this.#status.run('Loading the entry …', () =>
      this.#load(target).catch((error: Error) => {
        // The fields must not keep the discarded edits, or the value of a key that is gone.
        if (target === this.#target) this.#show(undefined)
        throw error
      }),
    )
  }

  #read({ cache, key }: Target): Promise<ShownEntry> {
    return this.#live.ask('POST', '/entries/read', { cache, key, isPaged: true })
  }

  /** Loads an entry into the form, unless the user has opened another one meanwhile. Returns the status line. */
  async #load(target: Target): Promise<string> {
    const entry = await this.#read(target)
    if (target !== this.#target) return ''
    // The user may have gone on to type elsewhere, which includes the search of a collection.
    const focused = document.activeElement
    const takesFocus = this.element.contains(focused) && !this.#contents.contains(focused)
    this.#show(entry)
    const first = target.view ?? (entry.facts ? this.#reload : this.#value)
    if (takesFocus) first.focus()
    return summaryOf(entry) + (target.json ? jsonNote : (notes[entry.facts?.type ?? entry.encoding] ?? ''))
  }

  #show(entry: ShownEntry | undefined): void {
    const { cache, key } = this.#target
    this.#target.entry = entry
    this.#title.textContent = key === undefined ? `New key in cache “${cache}”` : `Key ${nameOf(this.#target)}`
    this.#key.value = ''
    this.#keyField.hidden = this.#key.disabled = key !== undefined
    this.#delete.hidden = this.#reload.hidden = key === undefined
    this.#target.json = entry?.encoding === 'text' ? formatJson(entry.value) : undefined
    this.#value.value = this.#target.json?.text ?? entry?.value ?? ''
    this.#value.rows = Math.max(valueLines.min, this.#value.value.split('\n', valueLines.max).length)
    this.#value.setSelectionRange(0, 0)
    this.#type.value = entry?.contentType ?? ''
    this.#ttl.value = entry?.ttlMs === undefined ? '' : durationText(1000 * Math.ceil(entry.ttlMs / 1000))
    this.#ttl.placeholder = key === undefined ? defaultTtlText(this.#live, cache) : 'none'
    this.#tags.value = entry?.tags.map(tagText).join('\n') ?? ''
    const fields = [this.#key, this.#value, this.#type, this.#ttl, this.#tags]
    this.#loaded = new Map(fields.map((field) => [field, field.value]))
    this.#isTtlTyped = false
    const view = entry && this.#viewOf(this.#target, entry)
    this.#target.view = view
    view?.load()
    const contents = view?.element ?? (entry?.facts && factList(entry.facts))
    if (contents?.parentNode !== this.#contents) this.#contents.replaceChildren(contents ?? '')
    this.#contents.hidden = contents === undefined
    this.#valueField.hidden = contents !== undefined
    this.#save.textContent = view ? 'Save TTL and tags' : 'Save'
    this.#delete.textContent = view ? 'Delete key' : 'Delete'
    this.#save.hidden = isReadOnly(this.#target)
    this.#guardFields(false)
  }

  #guardFields(isBusy: boolean): void {
    const isFixed = isBusy || isReadOnly(this.#target)
    for (const field of this.#loaded.keys())
      guarded(this.#live, field, isFixed || (field === this.#type && this.#target.view !== undefined))
  }

  /**
   * Runs a save or a delete. The fields are read-only meanwhile, because its result replaces them. If the form has moved
   * on when it fails, the failure goes to the view.
   */
  #change(loadingText: string, task: () => Promise<string>): Promise<void> {
    const name = nameOf({ ...this.#target, key: this.#target.key ?? this.#key.value })
    this.#guardFields(true)
    return this.#status.run(loadingText, (signal) =>
      task()
        .catch((error: Error) => {
          if (signal.aborted) this.#listeners.onChange(`Key ${name}: ${error.message}`, 'bad')
          throw error
        })
        .finally(() => this.#guardFields(false)),
    )
  }

  /** Returns the table of a collection. It keeps its search and its page when the entry is reloaded. */
  #viewOf(target: Target, { key, encoding: type }: ShownEntry): CollectionView | undefined {
    if (type !== 'hash' && type !== 'set' && type !== 'zset') return undefined
    if (target.view?.collection.type === type) return target.view
    return new CollectionView(this.#live, { cache: target.cache, key, type }, (size) => {
      this.#listeners.onChange(size === 0 ? `Deleted ${nameOf(target)}, because it became empty.` : '')
      if (target !== this.#target) return
      if (size === 0) this.#hide()
      else void this.#status.run('Loading the entry …', () => this.#read(target).then(summaryOf))
    })
  }

  async #store(): Promise<string> {
    const target = this.#target
    const { cache, key = this.#key.value } = target
    // The form may show another key by the time that the cache's grouping is known.
    const edit = this.#edit()
    const twinNote = target.key === undefined ? await this.#twinNote(cache, key) : ''
    const doubt = twinNote || jsonDoubtOf(target, edit)
    if (doubt && !confirm(`${doubt.trim()} Save it anyway?`)) return 'Nothing was saved.'
    const saving = target.view
      ? this.#live.ask<string>('POST', '/collections/settings', { cache, key, ...this.#settingsEdit(target.view) })
      : this.#saveValue({ ...target, key }, edit)
    const result = await saving.catch(failSave)
    if (result === 'busy')
      throw new Error(
        'Not saved: this change rewrites the key, and other clients keep changing it. Try again when it is less busy.',
      )
    if (result === 'conflict') {
      const cause = target.entry ? 'the key was changed or deleted after you opened it' : 'the key already exists'
      throw new Error(
        `Not saved: ${cause}. ${target.entry ? 'Reload it' : 'Open it from the list'} to see its current value.`,
      )
    }
    if (result === 'unchanged') {
      if (target.view === undefined) return 'Already saved. You have not changed any field.'
      return `The TTL and the tags are unchanged.${unsavedText(target.view)}`
    }
    target.key = key
    this.#listeners.onToggle()
    this.#listeners.onChange('')
    const summary = await this.#load(target).catch(() => {
      if (target === this.#target && !target.view) this.#show(undefined)
      return 'The key could not be read back.'
    })
    return `Saved. ${summary}${unsavedText(target.view)}${twinNote}`
  }

  /** Returns a sentence, after a space, if Redis clients keep a key of this name in a group. */
  async #twinNote(cache: string, key: string): Promise<string> {
    const { group, groups } = await this.#live.locate(cache, key).catch(failWith('Saving failed.'))
    if (group === undefined || !groups) return ''
    return ` Redis clients do not see this key, because they keep their key of that name in the group ${nameText(group)}.`
  }

  /** Saves an edit. A changed TTL, as in a sliding session, gives the key a new version but is not a conflict. */
  async #saveValue(target: Target, edit: EntryEdit): Promise<string> {
    const { cache, key, entry } = target
    const contentsOf = ({ value, encoding, contentType, tags, state }: ShownEntry) =>
      JSON.stringify([value, encoding, contentType, tags, state])
    for (let [version, saves] = [edit.version, 1]; ; saves++) {
      const result = await this.#live.ask<string>('POST', '/entries/save', { cache, key, ...edit, version })
      if (result !== 'conflict' || entry === undefined || saves === savesMax) return result
      const current = await this.#read(target).catch(() => undefined)
      if (current === undefined || contentsOf(current) !== contentsOf(entry)) return result
      version = current.version
    }
  }

  #edit(): EntryEdit {
    const { entry, json } = this.#target
    const isChanged = (field: Field) => this.#isChanged(field)
    return {
      ...(entry && { version: entry.version, encoding: entry.encoding }),
      ...(isChanged(this.#value) && { value: json?.restore(this.#value.value) ?? this.#value.value }),
      ...(isChanged(this.#type) && { contentType: this.#type.value.trim() }),
      ...(isChanged(this.#ttl) && { ttlMs: ttlMsIn(this.#ttl.value) }),
      ...(isChanged(this.#tags) && { tags: tagsIn(this.#tags.value) }),
    }
  }

  #settingsEdit({ collection: { type } }: CollectionView): SettingsEdit {
    const shown = this.#target.entry?.tags ?? []
    const { ttlMs, tags = shown } = this.#edit()
    const addedTags = tags.filter((tag) => !shown.includes(tag))
    return { type, ttlMs, addedTags, removedTags: shown.filter((tag) => !tags.includes(tag)) }
  }

  async #remove(): Promise<void> {
    const target = this.#target
    const { cache, key, entry } = target
    if (!confirm(`Delete ${nameOf(target)}?`)) return
    await this.#change('Deleting …', async () => {
      const count = await this.#live
        .ask<number>('POST', '/entries/delete', { cache, keys: [key] })
        .catch(failWith('The delete failed.', 'The key may have been deleted.'))
      // The nodes do not count a stale value or a cached miss as a deleted key.
      const isDeleted = count > 0 || entry?.state !== undefined
      const message = isDeleted
        ? `Deleted ${nameOf(target)}.`
        : `Nothing was deleted: ${nameOf(target)} was already gone.`
      // The key's row is about to go, so the focus must not return to it.
      target.key = undefined
      if (target === this.#target) this.#hide()
      this.#listeners.onChange(message)
      return ''
    })
  }
}

/**
 * Returns whether no field can be edited. That applies to a key that has not been read, and to a group, a limiter, a lock
 * and a stale value, whose state depends on the TTL.
 */
function isReadOnly({ key, entry }: Target): boolean {
  if (entry === undefined) return key !== undefined
  return entry.encoding === 'group' || entry.facts !== undefined || entry.state !== undefined
}

/** Returns a warning if an edit breaks JSON that has no content type for JSON. With such a type, the console refuses it. */
function jsonDoubtOf({ entry }: Target, { value, contentType }: EntryEdit): string {
  if (entry === undefined || value === undefined || isJsonType(contentType ?? entry.contentType)) return ''
  const [stored = '', edited = ''] = [entry.value, value].map((text) =>
    entry.encoding === 'mixed' ? text.replaceAll('␍', '\r') : text,
  )
  const reason = brokenJsonReason(stored, edited)
  if (reason === undefined) return ''
  return `The value was JSON, but is not valid JSON now, so its readers may fail: ${reason}. It would be stored as shown, with its line breaks.`
}

function nameOf({ cache, key = '' }: Target): string {
  return `“${nameText(key)}” in cache “${cache}”`
}

/** Returns a reminder if the form of a collection's element has edits, which Save TTL and tags leaves out. */
function unsavedText(view: CollectionView | undefined): string {
  if (!view?.isEdited) return ''
  const noun = nounOf(view.collection)
  return ` Your edit of the ${noun} is not saved yet; select Save ${noun}.`
}

function summaryOf({ version, bytes, ttlMs, state }: ShownEntry): string {
  if (state !== undefined) {
    const what = state === 'stale' ? `Stale value of ${plural(bytes, 'byte')}` : 'Cached miss'
    return `${what}, TTL: ${timeText(ttlMs)}. Only getOrSet serves it. You can delete it, but not edit it.`
  }
  return `Version ${version}, ${plural(bytes, 'byte')}, TTL: ${timeText(ttlMs)}.`
}

function factList({ rows }: EntryFacts): HTMLElement {
  const items = rows.map(([title, text]) => el('div', {}, el('dt', {}, title), el('dd', {}, visibleText(text))))
  return el('dl', { class: 'facts' }, ...items)
}

/** Returns what an empty TTL means for a new key. */
function defaultTtlText({ picture }: Live, cache: string): string {
  const total = picture?.contents?.caches.find(({ name }) => name === cache)
  if (total === undefined && picture?.contents?.truncated !== false) return "the cache's default"
  const ttlMs = total?.settings.ttlMs
  return ttlMs === undefined ? 'none' : `${durationText(ttlMs)}, the cache's default`
}

/** Returns the TTL that the user has typed, or null for none. Like `--ttl`, it needs a unit. */
function ttlMsIn(text: string): number | null {
  if (text.trim() === '') return null
  const ms = parseDuration(text)
  if (ms > 0) return ms
  throw new Error(
    `Not saved: the TTL must be a positive duration with a unit, such as 500ms, 60s, 5m, 1.5h or 7d, not “${visibleText(text)}”.`,
  )
}

/** Returns a tag as one line of the Tags field. A tag that would not survive as a plain line becomes a JSON string. */
function tagText(tag: string): string {
  return /^["\s]|\s$|\p{Cc}/u.test(tag) ? JSON.stringify(tag) : tag
}

function tagsIn(text: string): string[] {
  const lines = text.split('\n').map((line) => line.trim())
  try {
    return lines
      .filter((line) => line !== '')
      .map((line) => (line.startsWith('"') ? (JSON.parse(line) as string) : line))
  } catch {
    throw new Error('Not saved: a tag that starts with a quote must be a JSON string, such as "a tag".')
  }
}
