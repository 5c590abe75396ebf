import { LateDeletes } from '#sdk/call/late/late-deletes.js'
import { systemRuntime } from '#sdk/time/timers.js'
import { test } from '#tap'

const command = { type: 'delete', cache: 'default', key: 'a' } as const

test('each waiting call follows the failed deletes that came before it, and no later one', async (t) => {
  const waiting = [2, 6]
  const states: string[] = []
  let sent = 0
  const deletes = new LateDeletes({
    runtime: systemRuntime,
    isPaused: () => false,
    invalidate: async () => {},
    sendStep: async () => {},
    onInvalidation: () => {},
    onLoss: () => {},
    isBlocked: () => false,
    hasCallBetween: (first, second) => waiting.some((number) => number > first.number && number < second.number),
    send: async () => void sent++,
    onChange: ({ state }) => states.push(state),
  })
  for (const number of [1, 3, 4, 5, 7]) deletes.add({ command, number })
  const sentBefore = async (number: number) => (await deletes.sendBefore(command, number)) && sent
  t.strictSame([await sentBefore(2), await sentBefore(6), await sentBefore(8)], [1, 2, 3])
  t.strictSame([states, deletes.size], [['waiting', 'done'], 0])
})
