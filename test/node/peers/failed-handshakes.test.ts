import type { ExchangeResult } from '#node/membership/effect.js'
import { FailedHandshakes, handshakeListedMs } from '#node/peers/failed-handshakes.js'
import { test } from '#tap'

const rejected: ExchangeResult = {
  type: 'failed',
  refusal: { type: 'refusal', code: 'RINGHOLD_FORBIDDEN', detail: 'no' },
}

test('an address is listed after two failed handshakes in a row, until another result or for a limited time', async (t) => {
  const handshakes = new FailedHandshakes()
  handshakes.record('a', rejected, 0)
  handshakes.record('b', rejected, 0)
  t.strictSame(handshakes.list(0), [])
  handshakes.record('a', rejected, 1)
  handshakes.record('b', rejected, 1)
  handshakes.record('b', { type: 'failed' }, 1)
  t.strictSame(handshakes.list(1 + handshakeListedMs), [{ url: 'a', reason: 'no' }])
  t.strictSame(handshakes.list(2 + handshakeListedMs), [])
})
