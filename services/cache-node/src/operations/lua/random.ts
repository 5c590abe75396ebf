/** `math.random` and `math.randomseed` with POSIX's `lrand48` generator, so that a seed gives the same numbers as in Redis. */
import { costs } from './costs.ts'
import { extend } from './library.ts'
import type { Stack } from './stack.ts'

const period = 2 ** 31 - 1

export class RandomLibrary {
  readonly #source: () => number
  #state: bigint | undefined

  /** `source` returns a random number in [0, 1). It seeds a script that sets no seed. */
  constructor(main: Stack, source: () => number) {
    this.#source = source
    extend(main, 'math', {
      random: (stack) => stack.result(this.#random(stack)),
      randomseed: (stack) => {
        this.#state = (BigInt(stack.number(1) >>> 0) << 16n) | 0x330en
        return 0
      },
    })
  }

  /** Forgets the seed. A script that sets none gets a random one. */
  reset(): void {
    this.#state = undefined
  }

  #random(stack: Stack): number {
    stack.machine.spend(costs.value)
    this.#state ??= BigInt(Math.floor(this.#source() * 2 ** 48))
    this.#state = BigInt.asUintN(48, this.#state * 0x5deece66dn + 0xbn)
    const fraction = (Number(this.#state >> 17n) % period) / period
    const count = stack.top
    if (count === 0) return fraction
    if (count > 2) stack.fail('wrong number of arguments')
    const low = count === 2 ? stack.number(1) | 0 : 1
    const high = stack.number(count) | 0
    if (low > high) stack.failArgument(count, 'interval is empty')
    return Math.floor(fraction * (high - low + 1)) + low
  }
}
