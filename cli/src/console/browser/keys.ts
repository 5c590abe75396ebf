/**
 * The Keys view: search a cache by prefix or glob pattern, and view, edit or delete its entries. The list, the editor and
 * every action belong to the cache that the form shows.
 */

import { listText, plural } from '../../output/format.ts'
import type { ListedEntry } from '../entries.ts'
import type { LocatedKey } from '../key-location.ts'
import type { KeyQuery, KeySearch } from '../key-search.ts'
import { nameText } from '../name-text.ts'
import { actionButton, failWith, guarded } from './actions.ts'
import { el, field, type ViewPart } from './elements.ts'
import { EntryForm } from './entry-form.ts'
import { keyButton, keysFragmentOf, wantedIn } from './key-links.ts'
import { type KeyRow, keyTable } from './key-table.ts'
import type { Live } from './live.ts'
import { SelectedKeys, skippedNote } from './selected-keys.ts'
import { StatusLine } from './status-line.ts'

const keysPerPage = 50
const placeholders = { prefix: 'user:', pattern: 'user:*:cart' }

export function keys(live: Live): ViewPart {
  const plain = { autocomplete: 'off', spellcheck: 'false' }
  const cache = el('input', { id: 'cache', list: 'caches', ...plain, input: () => leaveCache(), change: () => find() })
  const by = el(
    'select',
    { id: 'search-by', change: () => find() },
    el('option', { value: 'prefix' }, 'Prefix'),
    el('option', { value: 'pattern' }, 'Pattern'),
  )
  const text = el('input', { id: 'prefix', ...plain })
  const tag = guarded(live, el('input', { id: 'tag', placeholder: 'product:1', required: '', ...plain }))
  const [status, deleteStatus, tagStatus] = [new StatusLine(), new StatusLine(), new StatusLine()]
  const groupNote = el('p', { class: 'note', hidden: '' })
  const form = new EntryForm(live, {
    onChange: (message, level) => {
      if (!deletion) deleteStatus.show(message, level)
      refresh()
    },
    onToggle: () => showAddress(),
    onLeave: (key) => (buttonOf(key) ?? text).focus(),
  })
  const open = (key: string | undefined) => {
    if (!deletion) deleteStatus.show('')
    void form.open(selection.cache, key)
  }
  const table = keyTable(live, open)
  const more = el('button', { type: 'button', class: 'more', hidden: '', click: () => listMore() }, 'Show more')

  let selection = new SelectedKeys(live, 'default', { by: 'prefix', text: '' })
  /** The search that has found `rows`, from which Show more goes on. */
  let search: KeySearch | undefined
  let rows = new Map<string, KeyRow>()
  /** The URL fragment that the view shows. Undefined while the view is hidden. */
  let fragment: string | undefined
  let drawnRing: unknown
  /** The delete of matching keys that is in flight. Aborting it cancels only its count. */
  let deletion: AbortController | undefined
  let isPaused = false
  /** Whether the editor had unsaved edits when the pause began. */
  let hadEdits = false

  const buttonOf = (key: string | undefined) =>
    [...table.element.querySelectorAll('button')].find(({ title }) => key !== undefined && title === nameText(key))
  const showRows = () => {
    const ring = live.picture && live.ringOf(live.picture)
    drawnRing = ring
    const ownersOf = (key: string) => (ring?.members.length ? ring.owners(ring.token(key)) : [])
    table.update([...rows.values()].map((row) => ({ ...row, owners: ownersOf(row.key) })))
  }
  const showAddress = () => {
    if (location.hash !== fragment) return
    history.replaceState(undefined, '', keysFragmentOf({ ...selection, key: form.key }))
    fragment = location.hash
  }
  const showGroups = ({ groups, group }: LocatedKey) => {
    groupNote.hidden = !groups
    groupNote.replaceChildren(
      'In this cache, Redis keys with a hash tag are stored in groups. A search or a delete does not look inside them, so use SCAN and DEL on the Redis port.',
      ...(group === undefined ? [] : [' The group of this hash tag is ', keyButton(group, () => open(group)), '.']),
    )
  }

  /** Lists keys until there are `wanted` rows. A new search replaces the rows on screen only when it has its own. */
  const list = (wanted: number) =>
    status.run('Loading keys …', async (signal) => {
      const started = search ? undefined : await selection.search(signal)
      if (started) showGroups(started.location)
      const [current, found] = started ? [started.search, new Map<string, KeyRow>()] : [search as KeySearch, rows]
      const show = () => {
        search = current
        rows = found
        showRows()
      }
      const read = (keys: readonly string[]) =>
        live.ask<ListedEntry[]>('POST', '/entries/list', { cache: selection.cache, keys }, signal)
      // The nodes list keys in no order, so a pasted name could be far down among the longer ones.
      if (started && selection.query.by === 'prefix' && started.location.key !== '')
        for (const entry of await read([started.location.key])) if (!('problem' in entry)) found.set(entry.key, entry)
      while (found.size < wanted && !current.isDone) {
        await current.step(Math.min(wanted - found.size, keysPerPage), selection.pageReader(signal), async (keys) => {
          for (const entry of await read(keys)) found.set(entry.key, entry)
        })
        if (found.size >= rows.size) show()
        status.show(`Loading keys … Searched ${plural(current.scanned, 'key')}.`, 'loading')
      }
      show()
      more.hidden = current.isDone
      return summaryOf(live, selection, current, found.size) + skippedNote(current)
    })
  const listMore = () => list(rows.size + keysPerPage)
  const refresh = () => {
    // The user may have typed another cache's name, and not yet selected Find.
    if (cache.value !== selection.cache) return
    search = undefined
    void list(Math.ceil(Math.max(1, rows.size) / keysPerPage) * keysPerPage)
  }

  const clearList = () => {
    search = undefined
    rows = new Map()
    showRows()
    more.hidden = groupNote.hidden = true
    if (deletion) deletion.abort()
    else deleteStatus.show('')
  }
  /** Takes a cache's keys off the screen as soon as the user changes its name, unless the editor has unsaved edits. */
  const leaveCache = () => {
    if (form.isEdited) return
    form.close()
    clearList()
    status.abort()
    status.show('Select Find to list the keys of this cache.')
  }

  /** Shows a search. It stays with the current one, and returns false, if that keeps the user's unsaved edits. */
  const select = (name: string, query: KeyQuery): boolean => {
    const isSameCache = name === selection.cache
    const isAllowed = isSameCache || form.close()
    if (isAllowed) selection = new SelectedKeys(live, name, query)
    cache.value = selection.cache
    by.value = selection.query.by
    text.value = selection.query.text
    text.placeholder = placeholders[selection.query.by]
    if (!isAllowed) return false
    if (!isSameCache) tagStatus.show('')
    clearList()
    showAddress()
    refresh()
    return true
  }
  const find = () => select(cache.value.trim(), { by: by.value as KeyQuery['by'], text: text.value })

  const deleteMatches = async () => {
    if (!find()) return
    const target = selection
    deletion = new AbortController()
    const { signal } = deletion
    await deleteStatus.run('Counting the keys …', async () => {
      const { text, deleted } = await target
        .delete(signal, (text) => deleteStatus.show(text, 'loading'))
        .finally(refresh)
      if (deleted) form.closeIf(target.cache, ({ key }) => deleted.matches(key))
      return text
    })
    deletion = undefined
  }
  const invalidate = async () => {
    const body = { cache: selection.cache, tag: tag.value }
    const object = `the tag “${nameText(body.tag)}” in cache “${body.cache}”`
    if (!confirm(`Delete all keys with ${object}? They cannot be counted first.`)) return
    await tagStatus.run(`Invalidating ${object} …`, async () => {
      await live
        .ask('POST', '/entries/invalidate', body)
        .catch(failWith('The invalidation failed.', 'The tag may have been invalidated.'))
        .finally(refresh)
      form.closeIf(body.cache, ({ tags }) => tags.includes(body.tag))
      return `Invalidated ${object}. The nodes do not report how many keys had it, if any.`
    })
  }
  const submit = (event: Event) => {
    event.preventDefault()
    if (find()) form.reread()
  }
  /** Shows what the address names. A bare `#keys` returns to the view as the user has left it. */
  const navigate = () => {
    const isReturn = location.hash === '#keys' && search !== undefined
    fragment = location.hash
    const { cache, query, key } = location.hash === '#keys' ? { ...selection, key: form.key } : wantedIn(fragment)
    const isSameKey = cache === selection.cache && key === form.key
    if (isReturn) refresh()
    else if ((isSameKey || form.close()) && select(cache, query) && !isSameKey && key !== undefined) open(key)
    if (isSameKey) form.reread()
    showAddress()
  }
  const pause = () => {
    if (!isPaused) hadEdits = form.isEdited
    // Edits show their key and its value, so they are hidden until the next sign-in.
    form.element.classList.toggle('lasting', hadEdits && !live.loss?.wantsToken)
    isPaused = true
  }
  addEventListener('beforeunload', (event) => {
    if (deletion || form.isEdited) event.preventDefault()
  })

  return {
    element: el(
      'section',
      {},
      el('h2', { class: 'unseen' }, 'Keys'),
      el(
        'form',
        { class: 'row search', submit },
        field('Cache', cache),
        field('Search by', by),
        field('Key prefix or pattern', text),
        el('button', { class: 'main' }, 'Find'),
        actionButton(live, 'New key', () => open(undefined)),
        actionButton(live, 'Delete matching keys', deleteMatches),
      ),
      deleteStatus.element,
      status.element,
      groupNote,
      form.element,
      table.element,
      more,
      el('form', { class: 'row' }, field('Tag', tag), actionButton(live, 'Invalidate', invalidate, { type: 'submit' })),
      tagStatus.element,
    ),
    update: (picture) => {
      if (location.hash !== fragment) navigate()
      else if (isPaused) {
        refresh()
        form.reread()
      }
      isPaused = false
      if (drawnRing !== live.ringOf(picture)) showRows()
    },
    // The keys may be gone when the fleet returns, so `update` then reads them again. Only unsaved edits stay on screen.
    pause,
    // Unsaved edits stay, because the user may have changed the access token in order to save them.
    forget: () => {
      if (!form.isEdited) form.close()
      status.abort()
      clearList()
      tagStatus.show('')
      pause()
    },
    close: () => {
      fragment = undefined
      deletion?.abort()
      status.abort()
    },
  }
}

function summaryOf(live: Live, { cache, query }: SelectedKeys, search: KeySearch, count: number): string {
  if (!search.isDone) return `Showing the first ${plural(count, 'key')}. Sorting applies only to these.`
  if (count > 0) return `Showing ${plural(count, 'key')}.`
  if (query.text === '') {
    const others = live.picture?.contents?.caches.filter(({ name, keys }) => name !== cache && keys > 0) ?? []
    const hint = others.length > 0 ? ` There are keys in ${listText(others.map(({ name }) => `“${name}”`))}.` : ''
    return `The cache “${cache}” is empty, or has never been used.${hint}`
  }
  if (query.by === 'pattern')
    return 'No keys match this pattern. It must match the whole key, and a backslash makes the next character literal.'
  return `No keys start with this prefix.${query.text.includes('*') ? ' To use * as a wildcard, search by pattern.' : ''}`
}
