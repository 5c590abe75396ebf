/**
 * Maintains this node's own member record. It applies local status changes, and refutes gossip that calls the node
 * suspect or dead. Only the node itself may increment its incarnation.
 */
import { compareMembers, type Member } from '@ringhold/sdk/membership'
import type { Core } from './core.ts'
import { judge } from './own-name.ts'

export interface OwnRecordEvents {
  readonly changed: () => void
  /** Called when another process may be running under this node's name. */
  readonly rival: (heard: Member) => void
}

export class OwnRecord {
  readonly #core: Core
  readonly #events: OwnRecordEvents
  /** The highest incarnation of this node that peers have marked dead or left. */
  #goneUpTo = 0

  constructor(core: Core, events: OwnRecordEvents) {
    this.#core = core
    this.#events = events
  }

  become(change: Partial<Pick<Member, 'incarnation' | 'status'>>): void {
    const { self, roster } = this.#core
    const after = { ...self, ...change }
    if (compareMembers(after, self) === 0) return
    roster.become(after)
    this.#events.changed()
  }

  /**
   * Handles a gossiped record with this node's name. `goneMs` is how long the sender has had the node marked dead or
   * left.
   */
  hear(heard: Member, goneMs: number): void {
    const { self, health } = this.#core
    const judgement = judge(self, heard)
    const isOurs = heard.instance === self.instance && judgement.type !== 'ignore'
    const isNews = isOurs && this.#core.separation.told(goneMs)
    switch (judgement.type) {
      case 'ignore':
        break
      case 'contest':
        this.#events.rival(heard)
        break
      case 'was-dead':
        this.#hearOfDeath(heard)
        break
      case 'refute': {
        const { incarnation, declaredDead } = judgement
        if (declaredDead) this.#hearOfDeath(heard)
        if (heard.instance === self.instance) health.trouble()
        this.#core.sightings.refutations++
        this.#core.log('info', `refuting gossip that this node is ${heard.status}`, {
          heard: heard.status,
          incarnation,
        })
        this.become({ incarnation })
      }
    }
    if (isNews) this.judgeAgain()
  }

  /**
   * Emits 'drop-entries' if this node was cut off from the fleet for too long. Called whenever more is known about the
   * outage.
   */
  judgeAgain(): void {
    const { separation, effects, self } = this.#core
    const apart = separation.apart
    if (!apart?.isOutdated || self.status === 'joining') return
    separation.forget()
    effects.push({
      type: 'drop-entries',
      why: `this node was paused or partitioned from the fleet for ${Math.round(apart.ms)} ms`,
    })
  }

  /** Emits 'declared-dead', once for each incarnation of this node that peers marked dead or left. */
  #hearOfDeath({ status, incarnation }: Member): void {
    const { self, effects, separation } = this.#core
    if (incarnation <= this.#goneUpTo || self.status === 'joining') return
    this.#goneUpTo = incarnation
    separation.declaredDead()
    const why = `other nodes marked this node as ${status} in incarnation ${incarnation}`
    effects.push({ type: 'declared-dead', why, apartMs: separation.apart?.ms ?? 0 })
    this.judgeAgain()
  }
}
