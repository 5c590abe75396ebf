import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { BentoDriver } from '#sdk/adapters/bentocache.js'
import { KeyvRinghold } from '#sdk/adapters/keyv.js'
import { type Cache, Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { stateFolder } from '../../cli/ringhold.ts'

/** Each call creates a new adapter, as BentoCache does for each namespace. */
const calls: Record<string, (cache: Cache) => Promise<unknown>> = {
  'keyv-get': (cache) => new KeyvRinghold(cache).get('k'),
  'keyv-get-many': (cache) => new KeyvRinghold(cache).getMany(['k', 'l']),
  'keyv-has': (cache) => new KeyvRinghold(cache).has('k'),
  'keyv-set': (cache) => new KeyvRinghold(cache).set('k', 'v'),
  'keyv-delete': (cache) => new KeyvRinghold(cache).deleteMany(['k']),
  'keyv-clear': (cache) => new KeyvRinghold(cache).clear(),
  'bento-get': (cache) => new BentoDriver({ cache }).get('k'),
  'bento-set': (cache) => new BentoDriver({ cache }).set('k', 'v'),
  'bento-delete': (cache) => new BentoDriver({ cache }).deleteMany(['k', 'l']),
  'bento-clear': (cache) => new BentoDriver({ cache }).clear(),
}

test('the adapters for Keyv and BentoCache warn once of a lasting failure, and not of an outage', async (t) => {
  const RINGHOLD_TOKENS = join(stateFolder(t), 'tokens')
  writeFileSync(RINGHOLD_TOKENS, 'anonymous other:read\n')
  const fleet = await createTestFleet({ nodes: 1, env: { RINGHOLD_TOKENS, RINGHOLD_SECRET: 's'.repeat(64) } })
  t.teardown(() => fleet.close())
  const patient = { nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  const warnings = t.capture(process, 'emitWarning', () => {})
  const rows: [options: object, codes: string[]][] = [
    [{ nodes: `http://127.0.0.1:${await freePorts(1)}`, timeoutMs: 50 }, []],
    [{ token: 'rh_mistyped' }, ['RINGHOLD_UNAUTHORIZED']],
    [{}, ['RINGHOLD_FORBIDDEN']],
  ]
  for (const [options, codes] of rows) {
    const client = new Ringhold({ ...patient, ...options }).on('error', () => {})
    t.teardown(() => client.destroy())
    for (const [name, call] of Object.entries(calls)) {
      for (let round = 0; round < 2; round++) await t.rejects(call(client.cache(name)))
      const own = warnings().filter(({ args }) => String(args[0]).includes(`for the cache ${name} failed`))
      t.strictSame(
        own.map(({ args }) => (args[1] as { code: string }).code),
        codes,
        name,
      )
    }
  }
})
