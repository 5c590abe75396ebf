/** Plain writes reuse their objects and read their values from reused buffers. No write may see another's state. */
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import { WriteView } from '#node/memory/write-view.js'
import type { CommandResult } from '#node/replication/commands/command-result.js'
import { Executor } from '#node/replication/executor.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { pooledObjects } from '#node/replication/object-pool.js'
import { copyBytes } from '#node/store/memory/copy-bytes.js'
import { withoutPoison } from '#support/self-checks.ts'
import { test } from '#tap'
import { seed as firstSeed } from '../../../seed.ts'
import { seededRandom } from '../../../sim/random.ts'
import { SmallNet } from '../small-net.ts'

interface Answer {
  readonly type: string
  readonly version?: number
  readonly copies?: number
}

/** A client of node 'a' that reuses one command and one buffer, as a session does. */
class Client {
  readonly sent: { key: string; value: string; answers: Answer[] }[] = []
  readonly net: SmallNet
  readonly #executor: Executor
  readonly #command = new NodeCommand()
  readonly #buffer = Buffer.alloc(512)

  constructor(copies: number) {
    const net = new SmallNet(['a', 'b', 'c'], { copies })
    net.setView(net.all)
    net.run(100)
    const node = net.node('a')
    const clocks = { now: () => net.now, wallMs: () => node.moment.wallMs }
    this.#executor = new Executor({ engine: node.engine, store: node.store, ...clocks, onEffects: () => {} })
    this.net = net
  }

  set(key: string, value: string, ack?: 'one'): void {
    const id = this.sent.push({ key, value, answers: [] }) - 1
    const buffer = this.#buffer
    buffer.write(key + value, 3)
    const keyRange = { bytes: buffer, from: 3, to: 3 + key.length, token: -1 }
    const valueRange = { valueBuffer: buffer, valueAt: keyRange.to, valueLength: value.length }
    const fields = { type: 'set', cache: 'default', contentType: 'text/plain', isBorrowed: true, ack }
    const begun = this.#executor.begin(Object.assign(this.#command, fields, keyRange, valueRange), 'plain')
    buffer.fill('!')
    if (begun === undefined) throw new Error('a set has returned a hit')
    if ('outcome' in begun) this.succeed(begun, { id })
    else {
      begun.id = id
      begun.deliverTo(this)
    }
  }

  run(ms: number): void {
    const node = this.net.node('a')
    node.perform(node.engine.takeEffects())
    this.net.run(ms)
  }

  succeed({ outcome }: CommandResult, { id }: { id: number }): void {
    this.sent[id]?.answers.push({ ...outcome } as Answer)
  }

  fail({ code }: RingholdError, { id }: { id: number }): void {
    this.sent[id]?.answers.push({ type: code })
  }
}

for (const copies of [1, 2, 3])
  test(`with ${copies} copies and late or lost replies, every owner keeps the newest acknowledged value`, async (t) => {
    for (let seed = firstSeed; seed < firstSeed + 8; seed++) {
      const random = seededRandom(seed)
      const below = (bound: number) => Math.floor(random() * bound)
      const client = new Client(copies)
      const { net } = client
      net.fate = ({ request }) => (request.type === 'apply' && below(40) === 0 ? 'lost' : 1 + below(below(8) ? 3 : 60))
      for (let count = 0; count < 400; count++) {
        client.set(`key-${below(60)}`, `${count}:`.padEnd(below(200), 'x'), below(10) === 0 ? 'one' : undefined)
        if (below(4) === 0) client.run(below(6))
      }
      net.fate = () => 1
      client.run(5_000)
      const unanswered = client.sent.filter(({ answers }) => answers.length !== 1 || answers[0]?.version === undefined)
      t.same(unanswered, [], `seed ${seed}: each write has one answer`)
      const versionOf = ({ answers }: Client['sent'][number]) => answers[0]?.version as number
      t.equal(new Set(client.sent.map(versionOf)).size, 400, 'each answer has the version of its own write')
      const newest = new Map(client.sent.toSorted((a, b) => versionOf(a) - versionOf(b)).map((w) => [w.key, w.value]))
      const { ring } = net.node('a').engine
      const wrong = [...newest].filter(([key, value]) =>
        ring.owners(ring.token(key)).some((owner) => net.node(owner).storedValue(key) !== value),
      )
      t.same(wrong, [])
    }
  })

test('writes beyond the size of the pool get new objects', async (t) => {
  withoutPoison(t)
  const client = new Client(2)
  const count = pooledObjects + 100
  for (let round = 0; round < 2; round++) {
    for (let at = 0; at < count; at++) client.set(`key-${at}`, `round ${round}`)
    client.run(20)
  }
  const answers = client.sent.flatMap(({ answers }) => answers.map(({ type, copies }) => `${type} ${copies}`))
  t.same(answers, [...Array(count).fill('created 2'), ...Array(count).fill('replaced 2')])
})

test("the view for a socket follows the writer's buffer and length", async (t) => {
  const view = new WriteView()
  const [first, second] = [Uint8Array.of(1, 2, 3), Uint8Array.of(0, 4, 5, 6).subarray(1)]
  const kept = view.of({ buffer: first, length: 2 })
  first[0] = 9
  t.equal(view.of({ buffer: first, length: 2 }), kept)
  t.same([...kept], [9, 2])
  t.same([...view.of({ buffer: second, length: 2 })], [4, 5])
  t.same([...view.of({ buffer: second, length: 3 })], [4, 5, 6])
  t.same([...view.of({ buffer: new Uint8Array(100_000).fill(7), length: 3 })], [7, 7, 7])
  t.same([...view.of({ buffer: second, length: 3 })], [4, 5, 6])
})

test('copying a range that does not fit throws', async (t) => {
  const target = new Uint8Array(4)
  copyBytes(Uint8Array.of(1, 2, 3, 4, 5), 1, 4, target, 1)
  t.same([...target], [0, 2, 3, 4])
  t.throws(() => copyBytes(new Uint8Array(50), 1, 41, target, 0), RangeError)
})
