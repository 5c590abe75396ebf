/**
 * Follows examples/recipes/move-to-another-fleet.md with its commands and its script, while two instances
 * of an application keep writing, deleting and invalidating.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { transform } from 'esbuild'
import { type Cache, Ringhold, type RingholdOptions } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { called, stateFolder } from '../ringhold.ts'
import { fleetOf } from './backup-fleet.ts'

const recipe = (name: string) =>
  readFileSync(new URL(`../../../examples/recipes/${name}`, import.meta.url), 'utf8').replace(
    /^import .*|^export /gm,
    '',
  )
const [backup = '', restore = ''] = recipe('move-to-another-fleet.md').match(/(?<=^ +ringhold ).*/gm) ?? []
const [script, typedCode] = [recipe('delete-outdated-copies.js'), recipe('write-to-both-fleets.ts')]
const { code: applicationCode } = await transform(typedCode, { loader: 'ts' })
const AsyncFunction = (async () => {}).constructor

const [oldFleet, newFleet] = await Promise.all([fleetOf(t, 1), fleetOf(t, 1)])
const [source, target] = [oldFleet.client, newFleet.client]

function withAddresses(text: string): string {
  return text
    .replace('http://old:7001', `${oldFleet.nodes[0]?.clientUrl}`)
    .replace('http://new:7001', `${newFleet.nodes[0]?.clientUrl}`)
}

/** A version of the application: the fleet that it reads, and those that it changes, in order. */
interface Version {
  readonly reads: Cache
  readonly writes: readonly Cache[]
}

const original: Version = { reads: source, writes: [source] }
const writingBoth: Version = { reads: source, writes: [source, target] }
const readingNew: Version = { reads: target, writes: [source, target] }
const moved: Version = { reads: target, writes: [target] }

/** Each way to change a key that holds 'old' and has its own name as a tag, with the value that it leaves. */
const changes: Record<string, { leaves?: string; apply: (cache: Cache, key: string) => Promise<unknown> }> = {
  untouched: { leaves: 'old', apply: async () => {} },
  overwritten: { leaves: 'new', apply: (cache, key) => cache.set(key, 'new', { tags: [key] }) },
  deleted: { apply: (cache, key) => cache.delete(key) },
  invalidated: { apply: (cache, key) => cache.invalidateTag(key) },
  retagged: {
    apply: async (cache, key) => {
      await cache.set(key, 'new', { tags: [`new:${key}`] })
      await cache.invalidateTag(`new:${key}`)
    },
  },
}

class Application {
  readonly instances = [original, original]
  /** The kinds of changes after which an instance has read a wrong result. */
  readonly wrong = new Set<string>()
  readonly #unused: string[] = []
  readonly #expected = new Map<string, string | undefined>()
  #workers: Promise<void>[] = []
  #isRunning = true

  /** Fills the old fleet, and starts workers that keep changing keys of their own. */
  async start(): Promise<void> {
    await Promise.all([source.clear(), target.clear()])
    this.#unused.push(...Array.from({ length: 20 }, (_, at) => `${at}`))
    const keys = this.#unused.flatMap((id) => Object.keys(changes).map((kind) => `${kind}:${id}`))
    await Promise.all(keys.map((key) => source.set(key, 'old', { tags: [key] })))
    this.#workers = [0, 1].map((instance) => this.#work(instance))
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await Promise.all(this.#workers)
  }

  /** Gives the instances a new version, one after the other. */
  async roll(version: Version): Promise<void> {
    for (const instance of this.instances.keys()) {
      this.instances[instance] = version
      await this.probe()
    }
  }

  /** Lets each instance make every change to keys that no later write corrects, and then read all such keys. */
  async probe(): Promise<void> {
    for (const { writes } of this.instances) {
      const id = this.#unused.pop()
      for (const [kind, { apply, leaves }] of Object.entries(changes)) {
        for (const cache of writes) await apply(cache, `${kind}:${id}`)
        this.#expected.set(`${kind}:${id}`, leaves)
      }
    }
    const keys = [...this.#expected.keys()]
    for (const { reads } of this.instances) {
      const values = await reads.getMany(keys)
      for (const [at, key] of keys.entries())
        if (values[at] !== this.#expected.get(key)) this.wrong.add(key.replace(/:.*/, ''))
    }
  }

  /** A key that changes while the script checks it may be missing afterwards, but must never have an older value. */
  async #work(instance: number): Promise<void> {
    const latest = new Map<string, number | undefined>()
    for (let round = 0; this.#isRunning; round++) {
      const { reads, writes } = this.instances[instance] as Version
      const key = `busy:${instance}:${round % 20}`
      const value = await reads.get(key)
      if (value !== undefined && value !== latest.get(key)) this.wrong.add('busy')
      for (const cache of writes)
        await [() => cache.set(key, round, { tags: [key] }), () => cache.delete(key), () => cache.invalidateTag(key)][
          round % 3
        ]?.()
      latest.set(key, round % 3 === 0 ? round : undefined)
      // Limits the rate, and with it the test's CPU time.
      await setTimeout(5)
    }
  }
}

async function runScript(t: Test, afterRead?: (key: string) => Promise<unknown>): Promise<void> {
  const connect = async (options: RingholdOptions) => {
    const client = await Ringhold.connect({ ...options, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
    t.teardown(() => client.destroy())
    const getBytes = client.getBytes.bind(client)
    client.getBytes = (key) => getBytes(key).finally(() => afterRead?.(key))
    return client
  }
  await AsyncFunction('Ringhold', 'isDeepStrictEqual', withAddresses(script))({ connect }, isDeepStrictEqual)
}

/** Moves the application, and returns the kinds of changes that it has lost. */
async function move(t: Test, { skipsStep }: { skipsStep?: 3 | 4 } = {}): Promise<string[]> {
  const file = join(stateFolder(t), 'move.jsonl.gz')
  const application = new Application()
  const run = async (command: string) => {
    const words = withAddresses(command).split(' ').with(1, file)
    t.match(await called([...words, '--timeout-ms', `${patienceMs}`], {}), { code: 0 }, command)
    await application.probe()
  }
  await application.start()
  try {
    await application.roll(writingBoth)
    await run(backup)
    await run(restore)
    if (skipsStep !== 3) await runScript(t)
    if (skipsStep !== 4) await application.roll(readingNew)
    await application.roll(moved)
  } finally {
    await application.stop()
  }
  return [...application.wrong].sort()
}

const withoutBusy = (kinds: string[]) => kinds.filter((kind) => kind !== 'busy')

test("the guide's steps carry the entries over, and bring no deleted or replaced value back", async (t) => {
  t.strictSame(await move(t), [])
})

test('without the script, the restore brings back entries that were deleted or invalidated', async (t) => {
  t.strictSame(withoutBusy(await move(t, { skipsStep: 3 })), ['deleted', 'invalidated', 'retagged'])
})

test('if reads and writes move in one rollout, the remaining instance reads old values', async (t) => {
  t.strictSame(withoutBusy(await move(t, { skipsStep: 4 })), ['deleted', 'invalidated', 'overwritten', 'retagged'])
})

test('the script removes stale values and partial collections, and keeps complete ones and long keys', async (t) => {
  await Promise.all([source.clear(), target.clear()])
  await target.getOrSet('stale', () => 'old', { ttlMs: 60_000, staleMs: 600_000 })
  await target.markStale('stale')
  await source.hash('partial').set({ lamp: '1' })
  for (const cache of [source, target]) {
    for (const key of ['partial', 'complete']) await cache.hash(key).set({ chair: '1' })
    await cache.set('k'.repeat(600), 'long key')
  }
  await runScript(t)
  t.strictSame([await target.exportEntry('stale'), await target.has('partial')], [undefined, false])
  t.strictSame(await target.getMany(['complete', 'k'.repeat(600)]), [{ chair: '1' }, 'long key'])
})

test('the script removes a deleted session that the application touches during the comparison', async (t) => {
  await Promise.all([source.clear(), target.clear()])
  await target.set('session', 'logged out')
  await runScript(t, (key) => target.touch(key, { ttlMs: 60_000 }))
  t.equal(await target.get('session'), undefined)
})

test("the application's code repeats a conditional write only if it has succeeded", async (t) => {
  await Promise.all([source.clear(), target.clear()])
  const code = `${applicationCode}\nreturn { get, set, remove, invalidateTag }`
  const { get, set, remove, invalidateTag } = await AsyncFunction('source', 'target', code)(source, target)
  const keys = ['claimed', 'free', 'present', 'missing', 'versioned']
  await source.set('claimed', 'old')
  await source.set('present', 'old')
  const { version } = await source.set('versioned', 'old')
  t.equal(await get('claimed'), 'old')

  t.match(await set('claimed', 'new', { ifAbsent: true }), { stored: false })
  await set('free', 'new', { ifAbsent: true })
  await set('present', 'new', { ifPresent: true, tags: ['tag'] })
  await set('missing', 'new', { ifPresent: true })
  await set('versioned', 'new', { ifVersion: version })
  await set('versioned', 'newer', { ifVersion: version })
  t.strictSame(await target.getMany(keys), [undefined, 'new', 'new', undefined, 'new'])

  await remove('free')
  await invalidateTag('tag')
  for (const cache of [source, target]) t.strictSame(await cache.getMany(['free', 'present']), [undefined, undefined])
})
