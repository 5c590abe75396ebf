/** Detects that peers cannot connect to this node. Its own requests to them succeed, so nothing else would show it. */
import type { MembershipCore } from './core.ts'

/** In a healthy fleet of any size, a node receives several gossip requests per second. */
const silenceMs = 10_000
const repeatEveryMs = 60_000

/** Logs a periodic warning while a node has live peers but gets no request from any of them. */
export class NoRequestsWarning {
  readonly #core: MembershipCore
  #warnAt = Number.POSITIVE_INFINITY

  constructor(core: MembershipCore) {
    this.#core = core
  }

  /** Records a request from another node. */
  reached(): void {
    this.#warnAt = this.#core.awake + silenceMs
  }

  tick(): void {
    const { liveCount, awake, self } = this.#core
    if (liveCount === 1 || this.#warnAt === Number.POSITIVE_INFINITY) this.reached()
    if (awake < this.#warnAt) return
    this.#warnAt = awake + repeatEveryMs
    const text = `no other node has reached this node at ${self.urls.peer} for ${silenceMs / 1_000} s: check the firewall and DNS, or set RINGHOLD_PEER_URL to a URL that they can reach`
    this.#core.log('warn', text, { url: self.urls.peer })
  }
}
