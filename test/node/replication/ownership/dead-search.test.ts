/** Tests the wait of an isolated node before its first command after a silence. */
import { commandSilenceMs, deadSearchMsMax } from '#node/replication/ownership/dead-search.js'
import { test } from '#tap'
import { fleet, textOf } from '../three-nodes.ts'

function afterSilence(statusOfC: 'alive' | 'dead' = 'dead') {
  const nodes = fleet()
  nodes.net.setView({ a: 'alive', b: 'dead', c: statusOfC }, statusOfC === 'dead' ? ['a'] : ['a', 'c'])
  nodes.net.run(commandSilenceMs)
  return nodes
}

test('commands wait for silent dead members only for a limited time, and the node keeps its ring tokens', async (t) => {
  const { net, a, key } = afterSilence()
  const calls = [a.get(key), a.set(key, 'new'), a.get(key)]
  const texts = () => calls.map(({ answer }) => textOf(answer))
  net.run(deadSearchMsMax - 40)
  t.strictSame(texts(), [undefined, undefined, undefined])
  t.equal(a.engine.ownershipOf(a.engine.ring.token(key)), 'held')
  net.run(40)
  t.strictSame(texts(), ['old', 'replaced', 'new'])
  net.run(commandSilenceMs - deadSearchMsMax - 1)
  t.equal(textOf(a.get(key).answer), 'new', 'a command without a silence does not wait')
  t.equal(a.deadSearches, 1)
})

test('commands go on as soon as the dead members have answered or refused', async (t) => {
  const { a, key } = afterSilence()
  const read = a.get(key)
  t.equal(read.answer, undefined)
  a.perform(a.engine.soughtDead(a.moment))
  t.equal(textOf(read.answer), 'old')
})

test('a node with a live peer does not wait', async (t) => {
  const { a, key } = afterSilence('alive')
  t.equal(textOf(a.get(key).answer), 'old')
  t.equal(a.deadSearches, 0)
})
