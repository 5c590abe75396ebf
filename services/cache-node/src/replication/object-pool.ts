/**
 * Keeps objects for reuse, so that a write whose replicas answer in time allocates none. Giving an object back is
 * optional: an object to which other code may still refer is simply left to the garbage collector.
 */

/** How many unused objects a pool keeps by default. It is the number of writes in one full request to a replica. */
export const pooledObjects = 1_024

export class ObjectPool<Item> {
  readonly #create: () => Item
  readonly #size: number
  /** The first `#count` items are unused. The array is never shortened, because V8 would allocate its memory again. */
  readonly #items: (Item | undefined)[] = []
  #count = 0

  constructor(create: () => Item, size: number = pooledObjects) {
    this.#create = create
    this.#size = size
  }

  take(): Item {
    if (this.#count === 0) return this.#create()
    const item = this.#items[--this.#count] as Item
    this.#items[this.#count] = undefined
    return item
  }

  /** Takes an object back, unless the pool is full. The object must no longer refer to any large buffer. */
  give(item: Item): void {
    if (this.#count < this.#size) this.#items[this.#count++] = item
  }
}
