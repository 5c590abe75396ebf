const windowMs = 1_000

/** Measures an amount per second for status reports. */
export class Rate {
  #from = 0
  #sum = 0
  #last = 0

  add(amount: number, now: number): void {
    this.#turn(now)
    this.#sum += amount
  }

  /** Returns the total of the last complete one-second window. */
  perSecond(now: number): number {
    this.#turn(now)
    return this.#last
  }

  #turn(now: number): void {
    if (now - this.#from < windowMs) return
    this.#last = now - this.#from < 2 * windowMs ? this.#sum : 0
    this.#from = now
    this.#sum = 0
  }
}
