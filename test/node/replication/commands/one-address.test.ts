/** Tests the commands of an SDK client that sends all of them through one node. */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/internal/protocol'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { test } from '#tap'
import { commandsIn } from '../operations.ts'
import { type Answer, SmallNet, type SmallNetOptions } from '../small-net.ts'

const timeoutMs = 2_500

/** Starts a fleet in which the node `c` forwards the commands for `key`. */
function fleet(options: SmallNetOptions = {}) {
  const net = new SmallNet(['a', 'b', 'c'], { settings: { claimTokensMax: 16_384 }, ...options })
  net.setView(net.all)
  net.run(200)
  const key = net.keyOf('c', ['a', 'b'])
  const place = { cache: 'default', key: Buffer.from(key) }
  let sequence = 0
  /** Adds the client's ID, and a write's sequence number and deadline. */
  const sent = (command: ByteCommand, client = 4_711) => {
    const identity = command.type !== 'get' && { sequence: ++sequence, dueAt: net.now + timeoutMs }
    return Object.assign(NodeCommand.of(command), { client }, identity)
  }
  const get = () => sent({ type: 'get', ...place })
  const set = (value: string, more = {}) =>
    sent({ type: 'set', ...place, value: Buffer.from(value), contentType: 'text/plain', ...more })
  const increment = () => sent({ type: 'increment', ...place, by: 1n })
  /** Returns the number of commands in each request that has forwarded any since the last call. */
  const forwards = () => net.sent.splice(0).flatMap(({ request }) => commandsIn(request).length || [])
  return { net, key, sent, get, set, increment, forwards, c: net.node('c') }
}

function said({ answer }: { answer: Answer | undefined }): string | undefined {
  if (answer instanceof RingholdError) return `executed: ${answer.executed}`
  const outcome = answer?.outcome
  if (outcome?.type === 'counted') return String(outcome.value)
  return outcome?.type === 'hit' ? Buffer.from(outcome.value).toString() : outcome?.type
}

test("a read sees its client's write that no replica has yet, even if the coordinator is slow", async (t) => {
  for (const ack of ['one', 'none']) {
    const { net, get, set, c } = fleet()
    const slowMs = 3 * settings.hedgeAfterMs
    net.fate = ({ request }) => (request.type === 'apply' ? 2 * slowMs : 1)
    c.execute(set('own', { ack }))
    net.run(5)
    net.fate = ({ from, to }) => (from === 'c' && to === 'a' ? slowMs : 1)
    const read = c.execute(get())
    net.run(4 * slowMs)
    t.equal(said(read), 'own', ack)
  }
})

test("each client's commands share a request, which carries its ID, sequence numbers and deadlines", async (t) => {
  const { net, sent, c } = fleet()
  const remove = (nth: number, client: number) =>
    sent({ type: 'delete', cache: 'default', key: Buffer.from(net.keyOf('c', ['a', 'b'], nth)) }, client)
  net.sent.length = 0
  const boxes = c.pipeline([remove(0, 1), Object.assign(remove(1, 1), { dueAt: net.now + 70 }), remove(2, 2)])
  t.match(
    net.sent.map(({ request }) => ({ ...request, commands: commandsIn(request) })),
    [
      {
        client: 1,
        commands: [
          { sequence: 1, leftMs: settings.commandTimeoutMs },
          { sequence: 2, leftMs: 70 },
        ],
      },
      { client: 2, commands: [{ sequence: 3 }] },
    ],
  )
  net.run(5)
  t.strictSame(boxes.map(said), ['absent', 'absent', 'absent'])
})

test('a batched write that reaches its coordinator after its deadline is not executed', async (t) => {
  const { net, key, set, c } = fleet()
  net.fate = () => 40
  const boxes = c.pipeline([set('in time'), Object.assign(set('late'), { dueAt: net.now + 30 })])
  net.run(300)
  t.strictSame(boxes.map(said), ['created', 'executed: no'])
  t.equal(net.node('a').storedValue(key), 'in time')
})

test('the pipelined writes of a hot key travel together', async (t) => {
  const { net, get, set, increment, forwards, c } = fleet()
  const boxes = c.pipeline([increment(), increment(), increment(), get(), set('first'), set('second'), get()])
  net.run(40)
  t.strictSame(boxes.map(said), ['1', '2', '3', '3', 'replaced', 'replaced', 'second'])
  t.strictSame(forwards(), [3, 1, 2, 1])
})

test('a write does not overtake an earlier one of its batch that the coordinator declines or refuses', async (t) => {
  const { net, key, sent, get, set, c } = fleet({ settings: { claimTokensMax: 16_384, writesMax: 1 } })
  const remove = () => sent({ type: 'delete', cache: 'default', key: Buffer.from(key) })
  const a = net.node('a')
  // A retry waits for its first attempt, which another node has forwarded.
  const retried = set('first')
  net.fate = ({ request }) => (request.type === 'apply' ? 10 : 1)
  net.node('b').execute(retried.kept())
  net.run(2)
  const afterRetry = c.pipeline([retried, remove(), get()])
  net.run(100)
  t.strictSame(afterRetry.map(said), ['created', 'deleted', 'miss'])
  // Beyond `writesMax`, a coordinator refuses a set but accepts a delete.
  a.set(net.keyOf('c', ['a', 'b'], 1), 'other')
  const afterRefusal = c.pipeline([set('second'), remove(), get()])
  net.run(100)
  t.strictSame(afterRefusal.map(said), ['executed: no', 'executed: no', 'executed: no'])
})

test('pipelined increments count once and in order if their coordinator crashes', async (t) => {
  for (const isExecuted of [true, false]) {
    const { net, get, increment, c } = fleet()
    net.fate = ({ request, isReply }) => (request.type === 'commands' && isReply === isExecuted ? 'lost' : 1)
    const boxes = c.pipeline([increment(), increment(), increment(), get()])
    net.run(20)
    net.node('a').isDown = true
    net.fate = () => 1
    net.run(timeoutMs)
    t.strictSame(boxes.map(said), ['1', '2', '3', '3'])
  }
})

test('writes take effect once if the client retries them through another node', async (t) => {
  for (const ms of [0, 1, 2, 3, 10]) {
    const { net, get, increment, c } = fleet()
    const writes = [increment(), increment(), increment()]
    c.pipeline(writes.map((write) => write.kept()))
    c.isDown = true
    net.run(ms)
    const boxes = net.node('b').pipeline([...writes, increment(), get()])
    net.run(100)
    t.strictSame(boxes.map(said), ['1', '2', '3', '4', '4'], `after ${ms} ms`)
  }
})

test('a write that was sent along with a failed one reports that it may have been executed', async (t) => {
  const { net, get, increment, c } = fleet()
  net.fate = ({ to }) => (to === 'c' ? 'lost' : 1)
  const boxes = c.pipeline([increment(), increment(), get()])
  net.run(2 * timeoutMs)
  t.strictSame(boxes.map(said), ['executed: unknown', 'executed: unknown', 'executed: no'])
  t.equal(c.engine.status.waiting, 0)
})
