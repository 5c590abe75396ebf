/** Simulates an application that continuously reads and writes, and records every error and wrong result. */
import type { Ringhold } from '@ringhold/sdk'

export type Client = Pick<Ringhold, 'get' | 'set' | 'delete' | 'getMany' | 'setMany' | 'close'>
export type Entries = readonly (readonly [key: string, value: unknown])[]

const pauseMs = 20

export class Application {
  readonly faults: unknown[] = []
  calls = 0
  #isOver = false
  readonly #ended: Promise<void>

  /** `entries` must already be in the cache, and must not change while the application runs. */
  constructor(client: Client, name: string, entries: Entries) {
    this.#ended = this.#go(client, name, entries)
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await this.#ended
  }

  async #go(client: Client, name: string, entries: Entries): Promise<void> {
    for (let round = 1; !this.#isOver; round++) {
      try {
        const [key, value] = entries[(round * 7) % entries.length] as Entries[number]
        const own = `${name}-${round % 50}`
        await client.set(own, round)
        const [read, back] = await Promise.all([client.get(key), client.get(own)])
        if (JSON.stringify(read) !== JSON.stringify(value)) this.faults.push({ key, read })
        if (back !== round) this.faults.push({ own, back, round })
        await client.delete(own)
        if ((await client.get(own)) !== undefined) this.faults.push({ own, deleted: round })
        this.calls += 5
      } catch (error) {
        this.faults.push(error)
      }
      await new Promise((resolve) => setTimeout(resolve, pauseMs))
    }
  }
}
