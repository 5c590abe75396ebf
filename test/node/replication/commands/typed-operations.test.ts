/** Tests how typed operations are forwarded and replicated, and how their retries are answered. */
import { type Operation, RingholdError } from '@ringhold/sdk/internal/protocol'
import { operationCommand, operationResultOf } from '#node/operations/typed/commands.js'
import { test } from '#tap'
import { type Answer, SmallNet } from '../small-net.ts'

const add: Operation = { type: 'memberSet.add', names: ['ada'] }
const remove: Operation = { type: 'memberSet.remove', names: ['ada'] }
const consume: Operation = { type: 'limiter.consume', limit: 1, periodMs: 1_000 }

function fleet() {
  const net = new SmallNet(['a', 'b', 'c'], { settings: { claimTokensMax: 16_384 } })
  net.setView(net.all)
  net.run(100)
  const key = Buffer.from(net.keyOf('a', ['a', 'b']))
  /** Sends one attempt of a client's write to a node, and returns its result. */
  const attempt = (node: string, operation: Operation, sequence: number): unknown => {
    const command = operationCommand(new Map(), { cache: 'default', key }, operation)
    const box: { answer: Answer | undefined } = net.node(node).execute(Object.assign(command, { client: 7, sequence }))
    net.run(10)
    const { answer } = box
    return answer === undefined || answer instanceof RingholdError
      ? answer
      : operationResultOf(operation, answer.outcome)
  }
  return { net, attempt }
}

for (const [route, node] of Object.entries({ direct: 'a', forwarded: 'c' })) {
  test(`a delayed attempt does not take effect after another has reported no change (${route})`, async (t) => {
    const { attempt } = fleet()
    const nothing = { stored: true, removed: 0, size: 0, copies: 0 }
    const added = { stored: true, added: 1, size: 1, copies: 2 }
    t.strictSame(attempt(node, remove, 1), nothing)
    t.strictSame(attempt(node, add, 2), added)
    t.strictSame(attempt(node, remove, 1), nothing)
    t.strictSame(attempt(node, add, 2), added, 'the retry of a change reports the first result and the copies')
    t.match(attempt(node, remove, 3), { removed: 1 })
  })
}

test('a denial sends nothing to the replica, and its retry takes no token', async (t) => {
  const { net, attempt } = fleet()
  t.match(attempt('a', consume, 1), { allowed: true })
  net.sent.length = 0
  t.match(attempt('a', consume, 2), { allowed: false })
  t.equal(net.sent.filter(({ request }) => request.type === 'apply').length, 0)
  net.run(1_000)
  t.match(attempt('a', consume, 2), { allowed: false })
  t.match(attempt('a', consume, 3), { allowed: true })
})
