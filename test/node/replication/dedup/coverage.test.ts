/** Tests which retries a node executes when it has no record of their first attempt. */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import { watermarkKeptMs } from '#node/replication/dedup/sequence-watermarks.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { test } from '#tap'
import { SmallNet } from '../small-net.ts'

const increment = { type: 'increment', by: 1n }
const set = { type: 'set', value: Buffer.from('1'), contentType: 'text/plain' }

/** Starts a fleet, and notes the time at which a client sends first attempts that no node receives. */
function fleet(names: string[], copies = 2) {
  const net = new SmallNet(names, { parts: dataParts, copies, settings: { claimTokensMax: 16_384 } })
  net.setView(net.all)
  net.run(200)
  const key = net.keyOf('a', names.slice(0, copies))
  const sentAt = net.now
  net.run(20)
  let sequence = 0
  const commandOf = (fields: object, inDoubtSince?: number) => {
    const command = NodeCommand.of({ cache: 'default', key: Buffer.from(key), ...fields } as unknown as ByteCommand)
    return Object.assign(command, { client: 1, sequence: ++sequence, inDoubtSince })
  }
  const answerTo = (box: ReturnType<ReturnType<SmallNet['node']>['execute']>) => {
    for (let ms = 0; box.answer === undefined && ms < 3_000; ms++) net.run(1)
    if (!(box.answer instanceof RingholdError)) return box.answer?.outcome.type
    return box.answer.facts.outcomeForgotten ? box.answer.executed : box.answer.code
  }
  const retry = (node: string, fields: object = increment, since = sentAt) =>
    answerTo(net.node(node).execute(commandOf(fields, since)))
  /** Gives the nodes that run a view in which the others are dead. */
  const gossip = () => {
    const running = [...net.nodes.values()].filter(({ isDown }) => !isDown).map(({ name }) => name)
    const statuses = [...net.nodes.keys()].map((name) => [name, running.includes(name) ? 'alive' : 'dead'])
    net.setView(Object.fromEntries(statuses), running)
    net.run(300)
  }
  const crash = (...crashed: string[]) => {
    for (const name of crashed) net.node(name).isDown = true
    gossip()
  }
  const start = (...started: string[]) => {
    for (const name of started) net.add(name).incarnation = net.now
    gossip()
  }
  return { net, key, commandOf, answerTo, retry, crash, start }
}

test('after all owners have ended, only a plain set or delete is executed again', async (t) => {
  const { net, key, retry, crash, start } = fleet(['a', 'b', 'c'])
  crash('a', 'b')
  start('a', 'b')
  const others = [increment, { type: 'take' }, { type: 'touch' }, { ...set, condition: { type: 'absent' } }]
  for (const node of ['a', 'c']) for (const fields of others) t.equal(retry(node, fields), 'unknown')
  t.equal(net.node('a').storedValue(key), undefined)
  t.equal(retry('c', { ...set, condition: { type: 'lease', versions: [1] } }), 'condition-failed')
  t.strictSame([retry('c', set), retry('a', { type: 'delete' })], ['created', 'deleted'])
  t.equal(retry('c', increment, net.now - 100), 'counted', 'the first attempt was sent after the restart')
})

test('a retry is executed as long as one owner has survived each crash', async (t) => {
  const { net, retry, crash, start } = fleet(['a', 'b', 'c'])
  net.node('a').isDown = true
  t.equal(retry('c'), 'counted', 'by the replica that fails over')
  crash('a')
  t.equal(retry('c'), 'counted', 'after its claim')
  start('a')
  crash('b')
  t.equal(retry('c'), 'counted', 'by the restarted coordinator, which has taken over the records')
})

test('a single owner passes its records on when it leaves, and a former owner does not vouch for it', async (t) => {
  const { net, retry, crash } = fleet(['a', 'b'], 1)
  net.setView({ a: 'leaving', b: 'alive' })
  net.run(300)
  t.equal(retry('a'), 'counted')
  crash('b')
  t.equal(retry('a'), 'unknown')
})

test('a node does not repeat a write that it has forwarded to an owner that has crashed with its records', async (t) => {
  const { net, key, commandOf, answerTo, crash } = fleet(['a', 'b'], 1)
  net.fate = ({ isReply }) => (isReply ? 'lost' : 1)
  const box = net.node('b').execute(Object.assign(commandOf(increment), { client: 0, sequence: 0 }))
  net.run(20)
  t.equal(net.node('a').storedValue(key), '1')
  crash('a')
  t.equal(answerTo(box), 'unknown')
  t.equal(net.node('b').storedValue(key), undefined)
})

test('a retry that is older than the watermarks has an unknown outcome', async (t) => {
  const { net, retry } = fleet(['a'], 1)
  net.now += 2 * watermarkKeptMs
  net.run(100)
  t.equal(retry('a', increment, net.now - watermarkKeptMs + 1), 'counted')
  t.equal(retry('a', increment, net.now - watermarkKeptMs), 'unknown')
})
