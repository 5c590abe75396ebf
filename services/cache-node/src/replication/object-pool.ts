/**
 * Keeps objects for reuse, so that a write whose replicas answer in time allocates none. Giving an object back is
 * optional: an object to which other code may still refer is simply left to the garbage collector.
 */
import { selfChecks, violated } from '@ringhold/sdk/internal/protocol'

/** How many unused objects a pool keeps by default. It is the number of writes in one full request to a replica. */
export const pooledObjects = 1_024

export interface Pooled {
  /** Whether the object has been given back. Only the pool sets it. */
  isPooled: boolean
  /** The objects inside this one that are reused with it. */
  readonly parts?: readonly object[]
}

export class ObjectPool<Item extends Pooled> {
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
    item.isPooled = false
    return item
  }

  /** Takes an object back, unless the pool is full. The object must no longer refer to any large buffer. */
  give(item: Item): void {
    if (item.isPooled) return void violated('an object returns to its pool once')
    item.isPooled = true
    if (selfChecks.poisons) for (const part of [item, ...(item.parts ?? [])]) poison(part)
    else if (this.#count < this.#size) this.#items[this.#count++] = item
  }
}

function failUse(): never {
  throw violated('an object is not used after it has returned to its pool')
}

const trap = new Proxy({}, { get: failUse, set: failUse })

/** Makes every later read or write of an object's properties fail an assertion. */
function poison(object: object): void {
  for (const name of Object.keys(object)) Reflect.deleteProperty(object, name)
  Object.setPrototypeOf(object, trap)
}
