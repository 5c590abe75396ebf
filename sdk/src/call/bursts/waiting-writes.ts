/**
 * The unfinished writes of bursts or of the backlog, by cache and tag. A call on a whole cache uses another
 * connection, so it waits here for the earlier writes that it would otherwise overtake.
 */
import { type Command, typedOf, unpackTags } from '../../protocol/index.ts'
import { isWrite, keyIdOf } from '../order/key-order.ts'

/** Writes whose end is awaited together. Once a call waits for a group, later writes form a new one. */
interface Group {
  readonly id: string | undefined
  unfinished: number
  readonly earlier: Group | undefined
  ended?: Promise<unknown>
  resolve?: (value: undefined) => void
}

export class WaitingWrites {
  readonly #groupsOf = new Map<Command, Group[]>()
  /** The latest group of each cache and tag. */
  readonly #latest = new Map<string, Group>()

  add(command: Command): void {
    if (!isWrite(command) || this.#groupsOf.has(command)) return
    const { cache } = command
    const source = typedOf(command)?.operation ?? command
    const tags = 'tags' in source && source.tags ? unpackTags(source.tags) : []
    const groups = [cache, ...tags.map((key) => keyIdOf({ cache, key }))].map((id) => {
      const earlier = this.#latest.get(id)
      const group = earlier && !earlier.ended ? earlier : { id, unfinished: 0, earlier }
      group.unfinished++
      this.#latest.set(id, group)
      return group
    })
    this.#groupsOf.set(command, groups)
  }

  ended(command: Command): void {
    const groups = this.#groupsOf.size === 0 ? undefined : this.#groupsOf.get(command)
    if (groups === undefined) return
    this.#groupsOf.delete(command)
    for (const group of groups) if (--group.unfinished === 0) this.#end(group)
  }

  /** Returns a promise for the end of a cache's writes, or of those with some tags. It is undefined if there are none. */
  whenEnded(cache: string, tags?: readonly string[]): Promise<unknown> | undefined {
    if (this.#groupsOf.size === 0) return undefined
    const ids = tags?.map((key) => keyIdOf({ cache, key })) ?? [cache]
    const groups = ids.flatMap((id) => this.#latest.get(id) ?? [])
    return groups.length === 0 ? undefined : Promise.all(groups.map(endOf))
  }

  /** Works like `whenEnded` for any selection, but looks at every write. */
  whenSelectedEnd(isSelected: (command: Command) => boolean): Promise<unknown> | undefined {
    const group: Group = { id: undefined, unfinished: 0, earlier: undefined }
    for (const [command, groups] of this.#groupsOf) {
      if (!isSelected(command)) continue
      group.unfinished++
      groups.push(group)
    }
    return group.unfinished === 0 ? undefined : endOf(group)
  }

  #end(group: Group): void {
    group.resolve?.(undefined)
    if (group.id === undefined || this.#latest.get(group.id) !== group) return
    let { earlier } = group
    while (earlier?.unfinished === 0) earlier = earlier.earlier
    if (earlier === undefined) this.#latest.delete(group.id)
    else this.#latest.set(group.id, earlier)
  }
}

function endOf(group: Group): Promise<unknown> {
  group.ended ??= new Promise((resolve) => {
    group.resolve = resolve
  }).then(() => group.earlier?.ended)
  return group.ended
}
