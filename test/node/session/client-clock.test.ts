import { test } from 'tap'
import { ClientClock } from '#node/session/responder.js'

/** When it is too late for writes with 2,000 ms each, as [sent by the clock of the client, heard by that of the node]. */
function dues(...frames: readonly (readonly [number, number])[]): number[] {
  const clock = new ClientClock()
  return frames.map(([sentMs, heardAt]) => clock.dueAt({ sentMs, leftMs: 2_000 }, heardAt))
}

test('what a frame took beyond the quickest counts against its time', async (t) => {
  t.strictSame(dues([0, 70_000], [100, 70_100]), [72_000, 72_100], 'the clocks began at different times')
  t.strictSame(dues([0, 70_000], [100, 73_100]), [72_000, 72_100], 'it lay in the socket for three seconds')
  t.strictSame(
    dues([0, 70_500], [100, 70_100], [200, 70_700]),
    [72_500, 72_100, 72_200],
    'the first one was slow itself',
  )
})

test('clocks that run apart by a thousandth end no write early, and those that begin anew end none', async (t) => {
  t.strictSame(dues([0, 0], [1_000_000, 1_000_999]), [2_000, 1_002_999])
  t.strictSame(dues([2 ** 32 - 100, 5_000], [0, 5_100]), [7_000, 7_100])
})
