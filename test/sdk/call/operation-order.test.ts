/** Tests which typed operations the client sends without waiting for earlier writes to their key. */

import { canPipeline, isOverwrite } from '#sdk/call/order/key-order.js'
import { type Command, encodeOperation, type Operation } from '#sdk/protocol/index.js'
import { test } from '#tap'

const place = { cache: 'default', key: 'k' }

function commandOf(operation: Operation): Command {
  const request = encodeOperation(operation)
  return { type: 'set', ...place, value: request, contentType: '', typed: { operation, request } }
}

const increment = { type: 'hash.increment', name: 'a' } as const
const scores = { type: 'sortedSet.set', names: ['a'], scores: [1] } as const
const consume = { type: 'limiter.consume', limit: 5, periodMs: 1_000 } as const

test('typed writes are pipelined only with those that leave the same entry in either order', async (t) => {
  const commuting: Operation[][] = [
    [increment, { ...increment, name: 'b', by: -2, renewTtl: false }],
    [5, 6].map((ttlMs) => ({ ...increment, ttlMs })),
    [{ ...increment, ttlMs: 5, renewTtl: true }],
    [{ ...increment, ttlMs: 6, renewTtl: true }],
    [{ ...increment, ifPresent: true }],
    ['a', 'b'].map((name) => ({ type: 'memberSet.add', names: [name] })),
    [{ type: 'memberSet.remove', names: ['a'] }],
    [{ ...scores, only: 'higher' }],
    [{ ...scores, only: 'lower' }],
    [consume],
    [{ ...consume, cost: 2 }],
  ]
  const serial: Operation[] = [
    { type: 'hash.set', names: ['a'], values: ['1'] },
    scores,
    { type: 'sortedSet.increment', name: 'a', keepHighest: 3 },
    { ...scores, only: 'higher', removeBelow: 0 },
  ]
  const plain: Command[] = [
    { type: 'set', ...place, value: 'text', contentType: 'text/plain' },
    { type: 'delete', ...place },
  ]
  const groups = [...commuting.map((group) => group.map(commandOf)), plain]
  const all = [...groups.flat(), ...serial.map(commandOf)]
  const wrong = all.flatMap((first) =>
    all
      .filter((second) => canPipeline(first, second) !== groups.some((of) => of.includes(first) && of.includes(second)))
      .map((second) => [first, second]),
  )
  t.strictSame(wrong, [])
  t.strictSame(all.filter(isOverwrite), plain)
})
