/**
 * Keepers are the members that can keep a kind of entry: during an upgrade some are of a release that would lose or refuse it.
 * So nothing of that kind is written before each of them has said that it can.
 */
import type { View } from '@ringhold/sdk/membership'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { ReplicationContext } from '../context.ts'

/** Asks members whether they can; `done` has the error of one that cannot, or did not say. */
type CapabilityQuery = (names: readonly string[], done: (error?: RingholdError) => void) => void

/** How long it is believed that a member cannot. */
const refusedMs = 1_000

export class CapabilityCheck {
  readonly #context: ReplicationContext
  readonly #feature: string
  readonly #query: CapabilityQuery
  /** In which incarnation members have said that they can, and the last view of which all had. */
  readonly #confirmed = new Map<string, number | undefined>()
  #confirmedView: View | undefined
  #isQuerying = false
  #refusal: { readonly error: RingholdError; readonly until: number } | undefined

  /** `what` names what they keep. */
  constructor(context: ReplicationContext, feature: string, query: CapabilityQuery) {
    this.#context = context
    this.#feature = feature
    this.#query = query
  }

  /** areAll tells whether all members are keepers; false: that is being asked. Throws the error of one that is not. */
  isConfirmed(): boolean {
    const { view, now } = this.#context
    if (this.#confirmedView === view) return true
    const areAllConfirmed = this.#unconfirmed().length === 0
    if (areAllConfirmed) this.#confirmedView = view
    else if (this.#refusal !== undefined && now < this.#refusal.until) throw this.#refusal.error
    else if (!this.#isQuerying) {
      this.#isQuerying = true
      this.ensure((error) => {
        this.#isQuerying = false
        if (error !== undefined) this.#refuse(error)
      })
    }
    return areAllConfirmed
  }

  /** ensure asks those that have not said it yet; `done` has the error of one that is no keeper, or did not say. */
  ensure(done: (error?: RingholdError) => void): void {
    const { view } = this.#context
    const unconfirmed = this.#unconfirmed()
    this.#query(unconfirmed, (error) => {
      if (error === undefined) for (const name of unconfirmed) this.#confirmed.set(name, view.get(name)?.incarnation)
      done(error)
    })
  }

  #unconfirmed(): string[] {
    const { view, peers } = this.#context
    return peers.filter((name) => this.#confirmed.get(name) !== view.get(name)?.incarnation)
  }

  #refuse(error: RingholdError): void {
    const detail = `not every node takes ${this.#feature} yet`
    const reported = error.code === 'RINGHOLD_UNSUPPORTED' ? new RingholdError(error.code, { detail }) : error
    this.#refusal = { error: reported, until: this.#context.now + refusedMs }
  }
}
