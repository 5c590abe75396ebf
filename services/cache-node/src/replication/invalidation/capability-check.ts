/**
 * Keepers are the members that can keep a kind of entry: during an upgrade some are of a release that would lose or refuse it.
 * So nothing of that kind is written before each of them has said that it can.
 */
import type { View } from '@ringhold/sdk/membership'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { Core } from '../context.ts'

/** Asks members whether they can; `done` has the error of one that cannot, or did not say. */
type Ask = (names: readonly string[], done: (error?: RingholdError) => void) => void

/** How long it is believed that a member cannot. */
const refusedMs = 1_000

export class Keepers {
  readonly #core: Core
  readonly #what: string
  readonly #ask: Ask
  /** In which incarnation members have said that they can, and the last view of which all had. */
  readonly #known = new Map<string, number | undefined>()
  #knownIn: View | undefined
  #isAsking = false
  #refusal: { readonly error: RingholdError; readonly until: number } | undefined

  /** `what` names what they keep. */
  constructor(core: Core, what: string, ask: Ask) {
    this.#core = core
    this.#what = what
    this.#ask = ask
  }

  /** areAll tells whether all members are keepers; false: that is being asked. Throws the error of one that is not. */
  areAll(): boolean {
    const { view, now } = this.#core
    if (this.#knownIn === view) return true
    const areKnown = this.#unknown().length === 0
    if (areKnown) this.#knownIn = view
    else if (this.#refusal !== undefined && now < this.#refusal.until) throw this.#refusal.error
    else if (!this.#isAsking) {
      this.#isAsking = true
      this.ensure((error) => {
        this.#isAsking = false
        if (error !== undefined) this.#refuse(error)
      })
    }
    return areKnown
  }

  /** ensure asks those that have not said it yet; `done` has the error of one that is no keeper, or did not say. */
  ensure(done: (error?: RingholdError) => void): void {
    const { view } = this.#core
    const unknown = this.#unknown()
    this.#ask(unknown, (error) => {
      if (error === undefined) for (const name of unknown) this.#known.set(name, view.get(name)?.incarnation)
      done(error)
    })
  }

  #unknown(): string[] {
    const { view, peers } = this.#core
    return peers.filter((name) => this.#known.get(name) !== view.get(name)?.incarnation)
  }

  #refuse(error: RingholdError): void {
    const detail = `not every node takes ${this.#what} yet`
    const told = error.code === 'RINGHOLD_UNSUPPORTED' ? new RingholdError(error.code, { detail }) : error
    this.#refusal = { error: told, until: this.#core.now + refusedMs }
  }
}
