/**
 * A table of in-flight requests, indexed by their increasing ids. Recent requests are stored in a ring buffer. A
 * request moves to a Map only if it is still open when its slot is reused.
 *
 * With a single Map, V8 would rebuild the hash table every few requests. Each discarded table keeps its successor and
 * that table's contents alive until a full garbage collection, so every write would be promoted to the old generation.
 */

/** The number of slots in the ring buffer of open requests. Must be a power of two. */
export const ringBufferSize = 64

export class OpenRequests<Request> {
  size = 0
  readonly #numbers = new Float64Array(ringBufferSize)
  readonly #newest = new Array<Request | undefined>(ringBufferSize).fill(undefined)
  readonly #older = new Map<number, Request>()

  /** Adds a request. Its id must not be in use. */
  add(number: number, request: Request): void {
    const at = number & (ringBufferSize - 1)
    const before = this.#newest[at]
    if (before !== undefined) this.#older.set(this.#numbers[at] as number, before)
    this.#numbers[at] = number
    this.#newest[at] = request
    this.size++
  }

  /** Returns the request with this id, or undefined if it is not open. */
  get(number: number): Request | undefined {
    const at = number & (ringBufferSize - 1)
    return this.#numbers[at] === number ? this.#newest[at] : this.#older.get(number)
  }

  /** Removes and returns the request with this id, or returns undefined if it is not open. */
  take(number: number): Request | undefined {
    const at = number & (ringBufferSize - 1)
    const isNew = this.#numbers[at] === number
    const request = isNew ? this.#newest[at] : this.#older.get(number)
    if (request === undefined) return undefined
    if (isNew) this.#newest[at] = undefined
    else this.#older.delete(number)
    this.size--
    return request
  }

  /** Returns the ids of the open requests that match `isWanted`, in ascending order. */
  numbers(isWanted: (request: Request, number: number) => boolean = () => true): number[] {
    const numbers: number[] = []
    if (this.size === 0) return numbers
    for (const [number, request] of this.#older) if (isWanted(request, number)) numbers.push(number)
    this.#newest.forEach((request, at) => {
      const number = this.#numbers[at] as number
      if (request !== undefined && isWanted(request, number)) numbers.push(number)
    })
    return numbers.sort((a, b) => a - b)
  }
}
