/** Ends the console's requests to the nodes that do not respond and that the fleet suspects or has declared dead. */
import { timedOutReason, timeoutError } from '../fleet/node-api.ts'
import type { SurveyedMember } from '../fleet/survey.ts'

export class SilenceWatch {
  #byUrl = new Map<string, AbortController>()

  /** Returns the signal for the requests to an address. It has aborted if the member there counts as silent. */
  readonly signalFor = (url: string): AbortSignal | undefined => this.#byUrl.get(url)?.signal

  update(members: readonly SurveyedMember[]): void {
    const byUrl = new Map<string, AbortController>()
    for (const member of members) {
      const known = this.#byUrl.get(member.target.url)
      const requests = known === undefined || known.signal.aborted ? new AbortController() : known
      if (member.silence === timedOutReason && isDoubted(member)) requests.abort(timeoutError())
      byUrl.set(member.target.url, requests)
    }
    // A former member may have had the address of a current one.
    for (const { view, target } of members) if (view && byUrl.get(target.url)?.signal.aborted) byUrl.delete(target.url)
    this.#byUrl = byUrl
  }
}

/** Returns whether the fleet suspects a member or has declared it dead. */
export function isDoubted({ status }: SurveyedMember): boolean {
  return status === 'suspect' || status === 'dead'
}
