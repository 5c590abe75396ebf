/**
 * Checks that no message is lost silently between applications. Three applications publish numbered messages through
 * the SDK, the Socket.IO adapter and the BentoCache bus, while three real nodes go through a series of episodes. After
 * each episode, every message must have reached every subscriber, or have failed its `publish`, or be followed by a gap
 * at that subscriber. Only the SDK's errors count, because the adapters' libraries ignore theirs.
 *
 * `MESSAGE_SEEDS=20` runs more seeds, from `MESSAGE_SEED` on. A seed fixes the random choices, but not the timing.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { renameSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { lineOf } from '#node/auth/token-list.js'
import { BentoBus } from '#sdk/adapters/bentocache.js'
import { Ringhold } from '#sdk/index.js'
import type { Topology } from '#sdk/protocol/index.js'
import { hash32 } from '#sdk/ring/index.js'
import { freePorts } from '#support/free-ports.ts'
import { type NodeProcess, startProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { SocketIoServer } from '../sdk/adapters/socket-io-server.ts'

const firstSeed = Number(process.env.MESSAGE_SEED ?? 1)
const seeds = Number(process.env.MESSAGE_SEEDS ?? 1)
const indexes = [0, 1, 2]
const routes = ['sdk', 'socket.io', 'bus'] as const
type Route = (typeof routes)[number]
const polling = { everyMs: 25, withinMs: 40_000 }
const queueBytes = 8 * 2 ** 20

interface Sent {
  /** The message's place among all messages of the run. */
  readonly number: number
  readonly from: App
  readonly route: Route
  hasFailed: boolean
}

/** What one subscriber has seen. */
class Inbox {
  readonly received = new Set<number>()
  /** The number of messages that had been handed over at the latest gap. */
  gapAfter = 0
  readonly #newest = new Map<App, number>()
  readonly #model: Model

  constructor(model: Model) {
    this.#model = model
  }

  readonly receive = (text: unknown): void => {
    const { number, from, route } = this.#model.sent[Number.parseInt(text as string, 10)] as Sent
    if (number <= (this.#newest.get(from) ?? -1)) this.#model.disorders.push(`${route} message ${number}`)
    this.#newest.set(from, number)
    this.received.add(number)
  }

  readonly gap = (): void => {
    this.gapAfter = this.#model.sent.length
  }
}

/** One process of an application, with its own client and access token. */
class App {
  readonly name: string
  readonly client: Ringhold
  readonly inboxes: Record<Route, Inbox>
  readonly #model: Model
  readonly #io: SocketIoServer
  readonly #bus: BentoBus

  constructor(t: Test, model: Model, name: string, nodes: string) {
    const client = new Ringhold({
      nodes,
      token: name,
      timeoutMs: 8_000,
      inFlightMax: 500,
      inFlightBytesMax: queueBytes,
    })
    this.name = name
    this.client = client
    this.inboxes = { sdk: new Inbox(model), 'socket.io': new Inbox(model), bus: new Inbox(model) }
    this.#model = model
    this.#io = new SocketIoServer(client, { onGap: this.inboxes['socket.io'].gap })
    this.#io.onValue = this.inboxes['socket.io'].receive
    this.#bus = new BentoBus({ client }).setId(name)
    t.teardown(async () => {
      this.#io.adapter.close()
      await client.destroy()
    })
  }

  async start(): Promise<void> {
    const { receive, gap } = this.inboxes.bus
    await this.#bus.subscribe<{ keys: string[] }>('bus', ({ keys: [key] }) => (key ? receive(key) : gap()))
    await this.#io.adapter.init()
    await this.#subscribe()
  }

  send(route: Route, padding = ''): void {
    const sent = { number: this.#model.sent.length, from: this, route, hasFailed: false }
    this.#model.sent.push(sent)
    const text = `${sent.number} ${padding}`
    if (route === 'socket.io') this.#io.emit(text)
    else if (route === 'bus') this.#bus.publish('bus', { type: 'set', keys: [text] }).catch(() => undefined)
    else {
      this.client.publish('sdk', text).catch(() => {
        sent.hasFailed = true
      })
    }
  }

  /** Subscribes like an application that treats the end of its subscription as a gap. */
  async #subscribe(): Promise<void> {
    const { receive, gap } = this.inboxes.sdk
    const { closed } = await this.client.subscribe('sdk', ({ value }) => receive(value), { onGap: gap })
    void closed.then(async (error) => {
      if (error === undefined) return
      const isOver = () => this.client.status === 'closed' || this.#subscribe().then(() => true)
      await until(isOver, `${this.name} subscribes again`, { everyMs: 200 })
      gap()
    })
  }
}

class Model {
  readonly sent: Sent[] = []
  readonly apps: App[] = []
  /** The messages that were repeated or overtaken. */
  readonly disorders: string[] = []

  /** Describes the messages from `first` on that a subscriber lacks. Unless `isStrict`, errors and gaps excuse them. */
  losses(first: number, isStrict: boolean): string[] {
    return this.sent.slice(first).flatMap(({ number, from, route, hasFailed }) =>
      this.apps.flatMap((to) => {
        const { received, gapAfter } = to.inboxes[route]
        const isExcused = (to === from && route === 'bus') || (!isStrict && (hasFailed || gapAfter > number))
        return isExcused || received.has(number) ? [] : `${route} message ${number} from ${from.name} to ${to.name}`
      }),
    )
  }
}

/** Three nodes whose peer connections pass through relays, which can drop the traffic silently. */
class Nodes {
  readonly processes: NodeProcess[] = []
  readonly #t: Test
  readonly #ports: readonly number[]
  readonly #tokens: string
  readonly #cut = new Set<number>()
  readonly #stalled = new Set<Socket>()
  #adminToken = ''

  constructor(t: Test, ports: readonly number[]) {
    this.#t = t
    this.#ports = ports
    this.#tokens = join(stateFolder(t), 'tokens')
  }

  async startAll(): Promise<void> {
    await this.grant()
    for (const at of indexes) await this.#relay(at)
    for (const at of indexes) this.start(at)
    await this.see(3)
  }

  start(at: number): void {
    const relayOf = (index: number) => `http://127.0.0.1:${this.#ports[6 + index]}`
    const env = {
      RINGHOLD_NAME: `n${at}`,
      RINGHOLD_PORT: String(this.#ports[at]),
      RINGHOLD_PEER_PORT: String(this.#ports[3 + at]),
      RINGHOLD_PEER_URL: relayOf(at),
      RINGHOLD_SEEDS: indexes.map(relayOf).join(),
      RINGHOLD_TOKENS: this.#tokens,
      RINGHOLD_SECRET: 'the-secret-of-the-message-test',
      RINGHOLD_MEMORY: '64MiB',
      RINGHOLD_LOG_LEVEL: 'warn',
    }
    this.processes[at] = startProcess(this.#t, { env })
  }

  /**
   * Writes the access tokens, and waits until the nodes have read them. An application has `write`, unless `changes` has
   * other words for it, or none.
   */
  async grant(changes: Record<string, string[]> = {}): Promise<void> {
    this.#adminToken = randomBytes(8).toString('hex')
    const all = Object.entries({ [this.#adminToken]: ['admin'], a: ['write'], b: ['write'], c: ['write'], ...changes })
    const lines = all.flatMap(([name, words]) => (words.length > 0 ? lineOf(name, name, words) : []))
    writeFileSync(`${this.#tokens}.new`, lines.join('\n'))
    renameSync(`${this.#tokens}.new`, this.#tokens)
    await this.see(3)
  }

  /** Drops all traffic on the connections that lead to the given nodes. */
  cut(...targets: number[]): void {
    for (const at of targets) this.#cut.add(at)
  }

  heal(): void {
    this.#cut.clear()
    for (const socket of this.#stalled) socket.destroy()
    this.#stalled.clear()
  }

  /** Waits until every node has `count` members that are not dead, all of them alive. */
  async see(count: number): Promise<void> {
    const agrees = async ({ url }: NodeProcess): Promise<boolean> => {
      const reply = await fetch(`${url}/v1/topology`, { headers: { authorization: `Bearer ${this.#adminToken}` } })
      const live = ((await reply.json()) as Topology).members.filter(({ status }) => !['dead', 'left'].includes(status))
      return live.length === count && live.every(({ status }) => status === 'alive')
    }
    const failed = () => this.processes.find(({ endedByItself }) => endedByItself)
    const isOver = async () => failed() ?? (await Promise.all(this.processes.map(agrees))).every(Boolean)
    await until(isOver, `all nodes see ${count}`, polling)
    if (failed() !== undefined) throw new Error(`a node has exited: ${failed()?.output}`)
  }

  async #relay(at: number): Promise<void> {
    const relay = createServer({ noDelay: true }, (near) => {
      const far = connect({ port: this.#ports[3 + at] as number, host: '127.0.0.1', noDelay: true })
      const forward = (from: Socket, to: Socket) => {
        const unlessCut = (act: () => unknown) => (this.#cut.has(at) ? this.#stalled.add(to) : act())
        from.on('data', (bytes) => unlessCut(() => to.write(bytes)))
        from.on('close', () => unlessCut(() => to.destroySoon())).on('error', () => undefined)
      }
      forward(near.unref(), far.unref())
      forward(far, near)
    })
    await once(relay.listen(this.#ports[6 + at] as number, '127.0.0.1'), 'listening')
    this.#t.teardown(() => void relay.close())
  }
}

interface Stage {
  readonly nodes: Nodes
  /** The application that the episode concerns, and the index of the node that it is connected to. */
  readonly app: App
  readonly node: number
  random(below: number): number
  /** Lets the steady traffic flow for a random time. */
  flow(): Promise<void>
}

interface Episode {
  readonly name: string
  /** Whether every message must arrive. */
  readonly isLossless?: true
  run(stage: Stage): Promise<void>
}

function burst(app: App, count: number, padding?: string): void {
  for (let left = count; left > 0; left--) for (const route of routes) app.send(route, padding)
}

/** Waits until the application's node gives its messages the expected error, or none. */
function untilPublishGets(app: App, code: string | undefined): Promise<unknown> {
  const outcome = () =>
    app.client.publish('unheard', '').then(
      () => undefined,
      (error) => error.code,
    )
  return until(async () => (await outcome()) === code, `publish gets ${code}`, polling)
}

async function replace({ nodes, node, flow }: Stage, signal: NodeJS.Signals): Promise<void> {
  await nodes.processes[node]?.end(signal)
  await flow()
  nodes.heal()
  nodes.start(node)
}

async function partition({ nodes, flow }: Stage): Promise<void> {
  nodes.cut(...indexes)
  await nodes.see(1)
  await flow()
}

const episodes: readonly Episode[] = [
  { name: 'a burst', isLossless: true, run: async ({ app, random }) => burst(app, 2_000 + random(2_000)) },
  {
    name: 'a large broadcast',
    isLossless: true,
    run: async ({ app, random }) =>
      app.send('socket.io', randomBytes(1_000_000 + random(2_000_000)).toString('base64')),
  },
  { name: 'large messages on all routes', run: async ({ app }) => burst(app, 1, 'x'.repeat(2_000_000)) },
  { name: 'a burst beyond the queue', run: async ({ app }) => burst(app, 40, 'x'.repeat(queueBytes / 100)) },
  {
    name: 'a burst at a rate limit',
    isLossless: true,
    async run({ nodes, app, random }) {
      await nodes.grant({ [app.name]: ['write', '600/s'] })
      burst(app, 300 + random(100))
      await untilPublishGets(app, undefined)
      await nodes.grant()
    },
  },
  ...[
    { name: 'a revoked access token', words: [], code: 'RINGHOLD_UNAUTHORIZED' },
    { name: 'an access token that may only subscribe', words: ['read'], code: 'RINGHOLD_FORBIDDEN' },
  ].map(({ name, words, code }) => ({
    name,
    async run({ nodes, app, flow }: Stage) {
      await nodes.grant({ [app.name]: words })
      await untilPublishGets(app, code)
      await flow()
      await nodes.grant()
      await untilPublishGets(app, undefined)
    },
  })),
  { name: 'a planned restart', isLossless: true, run: (stage) => replace(stage, 'SIGTERM') },
  { name: 'a crash', run: (stage) => replace(stage, 'SIGKILL') },
  {
    name: 'a partition, in which a node may stop or crash',
    async run(stage) {
      await partition(stage)
      const signal = ([undefined, 'SIGTERM', 'SIGKILL'] as const)[stage.random(3)]
      if (signal === undefined) stage.nodes.heal()
      else await replace(stage, signal)
    },
  },
  {
    name: 'a short loss of the traffic to one node',
    async run({ nodes, node, flow }) {
      nodes.cut(node)
      await flow()
      nodes.heal()
    },
  },
]

async function run(t: Test, seed: number): Promise<void> {
  const streamOf = (name: string) => {
    let draws = 0
    return (below: number) => (hash32(`${name} ${draws++}`, seed) >>> 0) % below
  }
  const [random, trafficRandom] = [streamOf('episodes'), streamOf('traffic')]
  const nodes = new Nodes(t, await freePorts(9))
  await nodes.startAll()
  const model = new Model()
  const { apps } = model
  for (const [at, { url }] of nodes.processes.entries()) apps.push(new App(t, model, 'abc'[at] as string, url))
  await Promise.all(apps.map((app) => app.start()))
  const flow = () => pause(100 + random(300))
  const check = async (first: number, isStrict: boolean, withinMs: number): Promise<string[]> => {
    const isSatisfied = () => model.losses(first, isStrict).length === 0
    await until(isSatisfied, 'nothing is lost', { ...polling, withinMs }).catch(() => undefined)
    return model.losses(first, isStrict)
  }

  for (const left = [...episodes]; left.length > 0 && t.passing();) {
    const [{ name, isLossless = false, run }] = left.splice(random(left.length), 1) as [Episode]
    const app = apps[random(3)] as App
    const node = nodes.processes.findIndex(({ url }) => url === app.client.stats().pubsub.url)
    const first = model.sent.length
    const traffic = setInterval(() => apps[trafficRandom(3)]?.send(routes[trafficRandom(3)] as Route), 5)
    try {
      await run({ nodes, app, node, random, flow })
      await nodes.see(3)
    } finally {
      clearInterval(traffic)
    }
    const losses = await check(first, isLossless, polling.withinMs)
    const lost = model.losses(first, true).length
    t.strictSame(losses.slice(0, 5), [], `${name}: ${model.sent.length - first} messages, ${lost} deliveries missed`)
    // Every route must work again, so that an adapter that has stopped listening does not hide behind its last gap.
    const works = async () => {
      const from = model.sent.length
      for (const each of apps) burst(each, 1)
      return (await check(from, true, 500)).length === 0
    }
    await until(works, `all routes work after ${name}`, polling)
  }
  t.strictSame(model.disorders.slice(0, 5), [], 'no message is repeated or overtaken')
}

for (let seed = firstSeed; seed < firstSeed + seeds; seed++)
  test(`no message is lost silently, with seed ${seed}`, { timeout: 600_000 }, (t) => run(t, seed))
