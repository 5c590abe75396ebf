import { setImmediate as nextIteration } from 'node:timers/promises'
import { Ringhold } from '@ringhold/sdk'
import { sessionStore } from '@ringhold/sdk/session'
import { freePorts } from '#support/free-ports.ts'
import { test } from '#tap'
import { sharedFleet } from '../integration/in-process-fleet.ts'
import { programs } from './programs.ts'
import { patient, type Stage, Workload } from './workload.ts'

test('the programs together call every method of the client and its handles', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const sample = new Ringhold({ nodes })
  const limiter = sample.limiter('a', { limit: 1, periodMs: 1 })
  const uncalled = new Set<string>()
  for (const handle of [
    sample,
    sample.cache('a'),
    sample.hash('a'),
    sample.memberSet('a'),
    sample.sortedSet('a'),
    limiter,
  ]) {
    const prototype = Object.getPrototypeOf(handle)
    for (const [name, { value: method }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (typeof method !== 'function' || name === 'constructor') continue
      const title = `${handle.constructor.name}.${name}`
      uncalled.add(title)
      prototype[name] = function (this: unknown, ...args: unknown[]) {
        uncalled.delete(title)
        return method.apply(this, args)
      }
      t.teardown(() => void Reflect.set(prototype, name, method))
    }
  }
  t.ok(uncalled.has('Cache.get') && uncalled.has('Limiter.consume'), 'the methods were found')

  for (const program of Object.values(programs)) {
    const clients: Ringhold[] = []
    const stage: Stage<Ringhold> = {
      closedUrl: `http://127.0.0.1:${(await freePorts(1))[0]}`,
      sessionStore,
      now: () => 0,
      sleep: () => nextIteration(),
      connect: (options) => {
        clients.push(new Ringhold({ ...options, nodes, connectTimeoutMs: patient.timeoutMs }))
        return (clients.at(-1) as Ringhold).connect()
      },
    }
    const work = new Workload(stage, patient)
    work.keyOn = (_, prefix) => prefix
    await work.prepare(program)
    work.durationMs = 2_000
    await work.run()
    work.counts()
    await Promise.all(clients.map((client) => client.destroy()))
  }
  t.strictSame([...uncalled], [], 'add a call to programs.ts for each of these')
})
