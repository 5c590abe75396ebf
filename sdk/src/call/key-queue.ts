/**
 * A key's line: while a write is sent again, the other calls of its client on that key stand behind it, in the order in which they
 * were begun. One finds the way, and all others follow it together: a key in heavy use would never catch up one by one.
 *
 *      under way │ waiting
 *      A         │ B  C  D       A ends without an answer: B goes alone
 *      B         │ C  D          B is answered: C and D are sent to the same node, and keep their order on its connection
 *      C  D      │ E             only if that node is not where E would go by itself; otherwise the line is over
 *
 * Nobody waits for a read, nor for a lease, which may itself wait for a write.
 * The calls of a client are bounded, and with them its lines.
 */

/** Lined is a call as its line sees it. */
export interface Lined {
  /** Which of its client's calls it is. */
  readonly number: number
  readonly command: { readonly type: string }
}

/** Way leads to a node that has just answered. */
export interface Way<C> {
  /** Whether a call that is begun now takes it too. */
  readonly isUsual: boolean
  send(call: C): void
}

/** Turn is how waiting ends. 'alone': it finds its own way. 'sent': behind another. */
export type Turn = 'alone' | 'sent' | 'ended'

export class KeyLine<C extends Lined> {
  readonly #underWay = new Set<C>()
  readonly #waiting: { readonly call: C; readonly resolve: (turn: Turn) => void }[] = []
  readonly #onOver: () => void
  /** The write that goes alone. */
  #leader: C | undefined
  #isOver = false

  /** `onOver` is called once, when nobody has to wait any more. */
  constructor(onOver: () => void) {
    this.#onOver = onOver
  }

  /** enter takes a call in. No other goes on until it waits or leaves. */
  enter(call: C): void {
    this.#underWay.add(call)
  }

  /** wait resolves when it is the turn of a call that has entered. */
  wait(call: C): Promise<Turn> {
    return new Promise((resolve) => {
      const before = this.#waiting.findLastIndex((other) => other.call.number < call.number)
      this.#waiting.splice(before + 1, 0, { call, resolve })
      this.#underWay.delete(call)
      this.#advance(undefined)
    })
  }

  /** leave takes out a call that has ended; `way`: by which it was answered. */
  leave(call: C, way: Way<C> | undefined): void {
    if (this.#isOver) return
    if (this.#underWay.delete(call)) this.#advance(call === this.#leader ? way : undefined)
    else {
      const at = this.#waiting.findIndex((other) => other.call === call)
      if (at >= 0) this.#waiting.splice(at, 1)[0]?.resolve('ended')
    }
  }

  #advance(way: Way<C> | undefined): void {
    if (this.#underWay.size > 0) return
    this.#leader = undefined
    if (way === undefined) this.#lead()
    else this.#follow(way)
    if (this.#underWay.size > 0) return
    this.#isOver = true
    this.#onOver()
  }

  #lead(): void {
    const firstWrite = this.#waiting.findIndex(({ call }) => isWrite(call))
    this.#leader = this.#waiting[firstWrite]?.call
    if (this.#leader !== undefined) this.#underWay.add(this.#leader)
    const count = firstWrite < 0 ? this.#waiting.length : firstWrite + 1
    for (const { resolve } of this.#waiting.splice(0, count)) resolve('alone')
  }

  #follow(way: Way<C>): void {
    for (const { call, resolve } of this.#waiting.splice(0)) {
      if (isWrite(call) && !way.isUsual) this.#underWay.add(call)
      way.send(call)
      resolve('sent')
    }
  }
}

function isWrite({ command }: Lined): boolean {
  return command.type !== 'get' && command.type !== 'lease'
}
