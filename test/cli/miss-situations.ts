/** Four workloads with a low hit ratio, each for another reason. They can all run on one fleet, in this order. */
import type { MissCause } from '#cli/diagnosis/miss-causes.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'

/** The value of RINGHOLD_MEMORY for each of the three nodes. */
export const situationMemory = '16MiB'

export interface MissSituation {
  readonly title: string
  /** The cache, the cause and the advice that a diagnosis must name. */
  readonly cache: string
  readonly cause: MissCause
  readonly advice: RegExp
  play(urls: readonly string[]): Promise<void>
}

const keys = Array.from({ length: 60 }, (_, at) => `key:${at}`)
const entries = keys.map((key) => [key, 'value'] as const)

function withClient(work: (client: Ringhold) => Promise<void>): MissSituation['play'] {
  return async (urls) => {
    const client = await Ringhold.connect({ nodes: [...urls], timeoutMs: patienceMs })
    await work(client).finally(() => client.close())
  }
}

export const missSituations: readonly MissSituation[] = [
  {
    title: 'a TTL that is too short',
    cache: 'prices',
    cause: 'expired',
    advice: /longer TTL/,
    play: withClient(async (client) => {
      const prices = client.cache('prices')
      await prices.setMany(entries, { ttlMs: 50 })
      await until(async () => (await prices.count()) === 0, 'the prices have expired')
      await prices.getMany(keys)
    }),
  },
  {
    title: 'a mistyped cache name',
    cache: 'sesions',
    cause: 'never',
    advice: /mistyped cache name/,
    play: withClient(async (client) => {
      await client.cache('sessions').setMany(entries)
      await client.cache('sesions').getMany(keys)
    }),
  },
  {
    title: 'a job that deletes keys',
    cache: 'carts',
    cause: 'deleted',
    advice: /a job or client that removes/,
    play: withClient(async (client) => {
      const carts = client.cache('carts')
      await carts.setMany(entries)
      await carts.deleteMany(keys.slice(10))
      await carts.getMany(keys)
    }),
  },
  {
    title: 'too little memory',
    cache: 'images',
    cause: 'evicted',
    advice: /add memory/,
    play: withClient(async (client) => {
      const images = client.cache('images')
      const image = new Uint8Array(200_000)
      const names = Array.from({ length: 280 }, (_, at) => `image:${at}`)
      for (const name of names) await images.set(name, image)
      await images.getMany(names.slice(0, 140))
    }),
  },
]
