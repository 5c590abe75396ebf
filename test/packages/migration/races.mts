/**
 * Usage: node races.mts recipe|plain-pair. Runs two requests for one session in every order of their calls to the
 * stores, and prints how many orders it has tried, and those that ended wrongly. It does so for processes that read
 * from either store, and beside the commands in `IMPORT` and `EXPORT`, which it holds before their write and before
 * their check.
 */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { sessionStore } from '@ringhold/sdk/session'
import { RedisStore } from 'connect-redis'
import session, { type SessionData } from 'express-session'
import { BothStores, type BothStoresOptions } from './both-session-stores.ts'
import { client, redis } from './clients.mts'

type System = 'redis' | 'ringhold'
type Action = 'save' | 'touch' | 'logout'
type Store = Required<Pick<session.Store, 'get' | 'set' | 'touch' | 'destroy'>>

const systems = ['redis', 'ringhold'] as const
const sessions = client.cache('sessions')
const [shortMs, longMs] = [600_000, 3_600_000]
/** How many sessions one run of a command copies. They fit into one read of a socket. */
const sessionsPerCopy = 200

/** The store that the guide warns of. */
function plainPair({ redis, ringhold, readFrom }: BothStoresOptions): Store {
  const [first, second]: Store[] = readFrom === 'redis' ? [redis, ringhold] : [ringhold, redis]
  return {
    get: (id, done) => void first.get(id, done),
    set: (id, data, done) => void first.set(id, data, () => second.set(id, data, done)),
    touch: (id, data, done) => void first.touch(id, data, () => second.touch(id, data, done)),
    destroy: (id, done) => void first.destroy(id, () => second.destroy(id, done)),
  }
}

/** A request that has read its session, and makes one call to a store for each `step`. */
class Request {
  #isHeld = false
  #release = () => {}
  #arrival = Promise.withResolvers<void>()
  #ended: Promise<unknown> = Promise.resolve()

  static async start(id: string, action: Action, readFrom: System): Promise<Request> {
    const request = new Request()
    const options = {
      redis: new RedisStore({ client: request.#held(redis, ['get', 'set', 'expire', 'del']) }),
      ringhold: request.#held(sessionStore(sessions, { Store: session.Store }), [
        'get',
        'set',
        'compareAndSet',
        'touch',
        'destroy',
      ]),
      readFrom,
    }
    const store: Store = process.argv[2] === 'recipe' ? new BothStores(options) : plainPair(options)
    const data = (await promisify(store.get).call(store, id)) as SessionData
    data.cookie.expires = new Date(Date.now() + longMs)
    request.#isHeld = true
    request.#ended =
      action === 'logout'
        ? promisify(store.destroy).call(store, id)
        : action === 'save'
          ? promisify(store.set).call(store, id, Object.assign(data, { state: 'saved' }))
          : promisify(store.touch).call(store, id, data)
    await request.#arrival.promise
    return request
  }

  async step(): Promise<void> {
    this.#arrival = Promise.withResolvers()
    this.#release()
    await Promise.race([this.#arrival.promise, this.#ended])
  }

  async finish(): Promise<void> {
    this.#isHeld = false
    this.#release()
    await this.#ended
  }

  async #turn(): Promise<void> {
    if (!this.#isHeld) return
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#release = resolve
    this.#arrival.resolve()
    await promise
  }

  /** Returns methods of a client or a store that wait for their turn. */
  #held<T>(target: T, names: readonly (keyof T)[]): T {
    const held =
      (name: keyof T) =>
      (...args: unknown[]) => {
        const result = this.#turn().then(() => Reflect.apply(target[name] as () => unknown, target, args))
        return typeof args.at(-1) === 'function' ? undefined : result
      }
    return Object.fromEntries(names.map((name) => [name, held(name)])) as T
  }
}

/** The bytes that wait in one direction of a relay. */
class Held {
  #chunks: (readonly [bytes: Buffer, to: Socket])[] = []

  relay(from: Socket, to: Socket): void {
    from.on('data', (bytes: Buffer) => this.#chunks.push([bytes, to]))
    from.on('error', () => {}).on('close', () => to.end())
  }

  /** Returns the text that has arrived so far, and a function that passes it on. */
  take(): { text: string; pass: () => void } {
    const chunks = this.#chunks.splice(0)
    const pass = () => {
      for (const [bytes, to] of chunks) to.write(bytes)
    }
    return { text: chunks.map(([bytes]) => bytes).join(''), pass }
  }
}

interface Race {
  readonly name: string
  readonly requests: readonly (readonly [Action, System])[]
  /** The steps in their order: the index of a request, or `c` for the copy's write and then for its check. */
  readonly order: string
}

/** Returns every order of the letters. */
function ordersOf(letters: string): string[] {
  if (letters === '') return ['']
  return [...new Set(letters)].flatMap((first) => ordersOf(letters.replace(first, '')).map((rest) => first + rest))
}

function racesOf(one: System, other: System, copy: '' | 'cc'): Race[] {
  const pairs = [
    ['save', 'logout', '00011'],
    ['touch', 'logout', '00011'],
    ['save', 'touch', '0011'],
  ] as const
  const requestsOf = (...actions: Action[]) => actions.map((action, at) => [action, at === 0 ? one : other] as const)
  const races = [
    ...pairs.map(([first, second, steps]) => ({ requests: requestsOf(first, second), steps })),
    { requests: requestsOf('touch'), steps: '00' },
  ]
  return races.flatMap(({ requests, steps }) =>
    ordersOf(steps + copy).map((order) => ({ name: `${requests.flat().join('-')}-${order}`, requests, order })),
  )
}

async function store(system: System, id: string): Promise<void> {
  const data = { cookie: { expires: new Date(Date.now() + shortMs).toISOString() }, state: 'old', race: id }
  if (system === 'ringhold') await sessions.set(id, data, { ttlMs: shortMs })
  else await redis.set(`sess:${id}`, JSON.stringify(data), { expiration: { type: 'PX', value: shortMs } })
}

async function stateIn(system: System, id: string): Promise<string> {
  const { value, ttlMs = 0 } =
    system === 'ringhold'
      ? ((await sessions.getEntry<{ state: string }>(id)) ?? {})
      : { value: JSON.parse((await redis.get(`sess:${id}`)) ?? 'null'), ttlMs: await redis.pTTL(`sess:${id}`) }
  return value ? `${value.state}${ttlMs > shortMs ? '' : ' with its old TTL'}` : 'missing'
}

/**
 * Copies from a system through a relay to Redis. For the sessions that the command has read at the same time, it plays
 * phase 0 before their write, and phase 1 before their check.
 */
async function copy(source: System, ids: readonly string[], play: (ids: string[], phase: number) => Promise<unknown>) {
  const [requests, replies] = [new Held(), new Held()]
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: Number(new URL(`${process.env.REDIS_URL}`).port), host: '127.0.0.1', noDelay: true })
    requests.relay(near, far)
    replies.relay(far, near)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  const url = `redis://127.0.0.1:${(relay.address() as AddressInfo).port}`
  const [command, target, toTarget, toSource] =
    source === 'redis'
      ? ([process.env.IMPORT, 'ringhold', replies, requests] as const)
      : ([process.env.EXPORT, 'redis', requests, replies] as const)
  const running = promisify(execFile)('sh', ['-c', `${command?.replace(/redis:\/\/\S+/, url)} --timeout 2m`])
  const unread = new Set(ids)
  /** Waits for a moment. Rejects if the command has failed. */
  const isRunning = () => Promise.race([running.then(() => false), pause(2, true)])
  while (await isRunning()) {
    const { text, pass } = toTarget.take()
    const read = [...text.matchAll(/(?<="race":")[^"]+/g)].map(([id]) => id).filter((id) => unread.delete(id))
    await play(read, 0)
    pass()
    const isUnwritten = async (id: string) => (await stateIn(target, id)) === 'missing' && (await isRunning())
    for (const id of read) while (await isUnwritten(id));
    await play(read, 1)
    toSource.take().pass()
  }
  relay.close()
  if (unread.size > 0) throw new Error(`the command has not read ${[...unread]}`)
}

/** Runs races at the same time, each on its own session, and returns those that end wrongly. */
async function run(races: readonly Race[], source?: System): Promise<string[]> {
  await Promise.all([sessions.clear(), redis.flushDb()])
  const started = new Map<string, { running: Request[]; phases: string[] }>()
  await Promise.all(
    races.map(async ({ name, requests, order }) => {
      for (const system of source ? [source] : systems) await store(system, name)
      const running = await Promise.all(requests.map(([action, system]) => Request.start(name, action, system)))
      started.set(name, { running, phases: order.split('c') })
    }),
  )
  const play = (names: readonly string[], phase: number) =>
    Promise.all(
      names.map(async (name) => {
        const race = started.get(name)
        for (const index of race?.phases[phase] ?? '') await race?.running[Number(index)].step()
      }),
    )
  const names = [...started.keys()]
  if (source) await copy(source, names, play)
  await play(names, source ? 2 : 0)
  await Promise.all([...started.values()].flatMap(({ running }) => running.map((request) => request.finish())))
  const wrong = races.map(async ({ name }) => {
    const expected = name.includes('logout') ? 'missing' : name.includes('save') ? 'saved' : 'old'
    const states = await Promise.all(systems.map((system) => stateIn(system, name)))
    return states.every((state) => state === expected) ? [] : `${name}: ${states.join(', ')}`
  })
  return (await Promise.all(wrong)).flat()
}

const deploys = systems.flatMap((one) => systems.flatMap((other) => racesOf(one, other, '')))
const results = { deploys: { tried: deploys.length, wrong: await run(deploys) } }
for (const source of process.env.IMPORT === undefined ? [] : systems) {
  const races = racesOf(source, source, 'cc')
  const wrong: string[] = []
  for (let at = 0; at < races.length; at += sessionsPerCopy)
    wrong.push(...(await run(races.slice(at, at + sessionsPerCopy), source)))
  Object.assign(results, { [source === 'redis' ? 'import' : 'export']: { tried: races.length, wrong } })
}
console.log(JSON.stringify(results))
await Promise.all([client.close(), redis.close()])
