/**
 * Open requests by their numbers, which count up. The newest lie in a ring; only what is still open when its place comes round
 * again goes into a Map.
 *
 * A Map for all of them would be built anew every few requests, and each table that it leaves behind keeps the next one alive,
 * with all that is in it, until a full collection: every write would end up in the old generation.
 */

/** ringSize is how many places the ring has. */
export const ringBufferSize = 64

export class OpenRequests<Request> {
  size = 0
  readonly #numbers = new Float64Array(ringBufferSize)
  readonly #newest = new Array<Request | undefined>(ringBufferSize).fill(undefined)
  readonly #older = new Map<number, Request>()

  /** add takes a request under a number that is not open. */
  add(number: number, request: Request): void {
    const at = number & (ringBufferSize - 1)
    const before = this.#newest[at]
    if (before !== undefined) this.#older.set(this.#numbers[at] as number, before)
    this.#numbers[at] = number
    this.#newest[at] = request
    this.size++
  }

  /** take closes a request and returns it; undefined: it is not open. */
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

  /** numbers lists those that are open and wanted, the lowest first. */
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
