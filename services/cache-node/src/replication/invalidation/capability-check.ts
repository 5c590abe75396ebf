/**
 * Checks that every member supports a feature, such as tags, before an entry that needs it is written. During a rolling
 * upgrade, nodes of the older version would lose or refuse such entries.
 */
import type { View } from '@ringhold/sdk/membership'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { ReplicationContext } from '../context.ts'

/**
 * Asks the named members whether they support a feature. `done` receives an error if one does not, or does not reply.
 */
type CapabilityQuery = (names: readonly string[], done: (error?: RingholdError) => void) => void

/** How long a failed capability check is cached before the members are asked again. */
const refusedMs = 1_000

export class CapabilityCheck {
  readonly #context: ReplicationContext
  readonly #feature: string
  readonly #query: CapabilityQuery
  /**
   * The incarnation in which each member confirmed its support. `#confirmedView` is the last view in which all members
   * had confirmed.
   */
  readonly #confirmed = new Map<string, number | undefined>()
  #confirmedView: View | undefined
  #isQuerying = false
  #refusal: { readonly error: RingholdError; readonly until: number } | undefined

  /** `feature` is the name of the feature in error messages. */
  constructor(context: ReplicationContext, feature: string, query: CapabilityQuery) {
    this.#context = context
    this.#feature = feature
    this.#query = query
  }

  /**
   * Returns true if all members support the feature. Otherwise starts asking them and returns false, or throws the
   * error of a check that failed recently.
   */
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

  /**
   * Asks the members that have not yet confirmed the feature. `done` receives an error if one lacks it or does not
   * reply.
   */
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
    const detail = `not every node supports ${this.#feature} yet; finish upgrading the fleet first`
    const reported = error.code === 'RINGHOLD_UNSUPPORTED' ? new RingholdError(error.code, { detail }) : error
    this.#refusal = { error: reported, until: this.#context.now + refusedMs }
  }
}
