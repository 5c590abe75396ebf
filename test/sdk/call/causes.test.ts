/** An error names what is wrong now, and blames no node that works. */
import { RingholdError, ringOf, type Topology } from '#sdk/protocol/index.js'
import type { Attempt } from '#sdk/transport/attempt.js'
import { test } from '#tap'
import { virtualClient } from './virtual-client.ts'

const errorOf = (call: Promise<unknown>) => call.catch((error) => error)

test('a call that needs every node says so when it times out', async (t) => {
  const { client, node, time } = await virtualClient({ timeoutMs: 1_000 })
  Object.assign(node, {
    exchange: (_request: unknown, signal: AbortSignal) =>
      new Promise((resolve) => signal.addEventListener('abort', () => resolve({ type: 'aborted' }))),
  })
  const options = { timeoutMs: 1_000 }
  for (const call of [
    () => client.invalidateTag('a'),
    () => client.clear(options),
    () => client.count(options),
    () => client.keys().next(),
  ]) {
    const message = /no response within 1000 ms to a call that needs every node.*`ringhold doctor` names it/
    const error = await time.until(errorOf(call()))
    t.match(error, { code: 'RINGHOLD_TIMEOUT', message })
    t.equal(error.cause, undefined)
  }
})

test('a call that times out behind another one on its key does not blame all nodes', async (t) => {
  const { client, node, time } = await virtualClient()
  node.stuckKey = 'a'
  void errorOf(client.set('a', 1, { ifAbsent: true, timeoutMs: 20_000 }))
  const error = await time.until(errorOf(client.set('a', 2, { ifAbsent: true, timeoutMs: 500 })))
  t.match(error, { code: 'RINGHOLD_TIMEOUT', message: /no response within 500 ms; .* earlier calls on its key/ })
  t.equal(error.facts.node, 'node-1')
  t.notMatch(error.message, /owner/, 'a single node waits for no replica')
})

/** Returns a client of two nodes, each of which owns every key, and one script that answers for both. */
async function clientOfTwo() {
  const virtual = await virtualClient({ timeoutMs: 500, hedgeAfterMs: 0 }, false)
  const { engine, node, time } = virtual
  const { reply } = (await node.topology()) as { reply: { topology: Topology } }
  const [first] = reply.topology.members
  const members = [first, { ...first, name: 'node-2', url: 'http://127.0.0.1:2' }]
  const shape = { ...reply.topology, members, copies: 2 } as Topology
  reply.topology = { ...shape, ring: ringOf(shape).checksum }
  Object.assign(node, { topology: async () => ({ type: 'topology', reply }) })
  await time.until(engine.connect())
  return virtual
}

test('a timeout lists all owners of its key, because the coordinator may be waiting for a replica', async (t) => {
  const { client, node, time } = await clientOfTwo()
  node.stuckKey = 'a'
  const calls = [client.set('a', 1, { ifAbsent: true }), client.set('a', 2, { ifAbsent: true }), client.get('a')]
  for (const error of await time.until(Promise.all(calls.map(errorOf)))) {
    t.match(error.message, /; the key's owners are node-\d, node-\d\. One stalled owner .*`ringhold doctor` names it/)
    t.match(error.facts.node, /^node-\d$/)
  }
})

test('a timeout does not attribute the previous error to the node of the latest attempt', async (t) => {
  const { client, node, time } = await clientOfTwo()
  const error = new RingholdError('RINGHOLD_CONNECTION_LOST', { node: 'the first node', detail: 'no reply to a ping' })
  const { submit } = node
  node.stuckKey = 'a'
  node.submit = (attempt) => {
    node.submit = submit
    time.after(1, () => attempt.fail({ type: 'lost', error, ring: undefined }))
  }
  const { message } = await time.until(errorOf(client.get('a')))
  t.match(message, /^no response from node-\d within 500 ms; previous error at the first node: no reply to a ping/)
})

for (const recovery of ['a command', 'a topology', 'nothing']) {
  test(`an error cites no earlier refusal of a node that has answered ${recovery} and then stalled`, async (t) => {
    const { engine, client, node, time } = await virtualClient({ timeoutMs: 300, hedgeAfterMs: 0 })
    const { submit } = node
    const refusal = { type: 'refused', error: new RingholdError('RINGHOLD_NO_NODES', { detail: 'ECONNREFUSED' }) }
    const refuse = (attempt: Attempt) => time.after(1, () => attempt.fail(refusal))
    const silence = () => new Promise(() => {})
    const read = () => time.until(client.get('a', { failOpen: true }))
    Object.assign(node, { submit: refuse, ...(recovery !== 'a topology' && { topology: silence }) })
    await read()
    t.equal(engine.fleet.endpoint(node.url).lastError, refusal.error)

    Object.assign(node, { submit })
    if (recovery === 'a command') await read()
    if (recovery === 'a topology') await time.until(time.sleep(10_000))
    const reports: string[] = []
    engine.events.on('error', ({ message }) => reports.push(message))
    Object.assign(node, { stuckKey: 'a', topology: silence })
    for (let call = 0; call < 5; call++) await read()
    t.match(reports.join(), /node-1 \S+ \(timed out\)/)
    t.notMatch(reports.join(), /ECONNREFUSED/)
  })
}
