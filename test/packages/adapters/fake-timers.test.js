import { Ringhold } from '@ringhold/sdk'
import { afterEach, expect, test, vi } from 'vitest'
import { nodes } from './support.js'

const { everyMethod } = await import(process.env.EVERY_METHOD)

afterEach(() => vi.useRealTimers())

test.each(['stream', 'post'])(
  'every method works under fake timers on a client that was used: %s',
  async (transport) => {
    const client = await Ringhold.connect({ nodes, transport, cache: `timers-${transport}`, timeoutMs: 30_000 })
    for (const [round, timers] of ['useRealTimers', 'useFakeTimers', 'useRealTimers', 'useFakeTimers'].entries()) {
      vi[timers]()
      for (const [name, { call, healthy }] of Object.entries(everyMethod))
        expect({ name, result: await call(client, `${round}:${name}:`, {}) }).toMatchObject({ name, result: healthy })
    }
    await client.close()
  },
)
