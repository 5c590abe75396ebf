/** Tests the commands of an SDK client that sends all of them through one node. */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/protocol'
import { test } from 'tap'
import { NodeCommand } from '#node/replication/node-command.js'
import { defaultReplicationSettings as settings } from '#node/replication/settings.js'
import { type Answer, SmallNet } from '../small-net.ts'

const timeoutMs = 2_500

/** Starts a fleet in which the node `c` forwards the commands for `key`. */
function fleet() {
  const net = new SmallNet(['a', 'b', 'c'], { settings: { claimTokensMax: 16_384 } })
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
  return { net, key, get, set, c: net.node('c') }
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
