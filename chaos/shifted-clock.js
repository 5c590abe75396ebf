/**
 * Preload script that simulates clock skew on one node. It offsets `Date` by CHAOS_CLOCK_MS. Each SIGWINCH switches to
 * the next offset in CHAOS_CLOCK_JUMPS_MS, and the last offset stays in effect. The monotonic clock is unaffected, as
 * on a real machine with a wrong wall clock.
 */
const jumps = (process.env.CHAOS_CLOCK_JUMPS_MS ?? '').split(',').filter(Boolean).map(Number)
let shiftMs = Number(process.env.CHAOS_CLOCK_MS ?? 0)

process.on('SIGWINCH', () => {
  shiftMs = jumps.shift() ?? shiftMs
})

const Right = Date
globalThis.Date = class ShiftedDate extends Right {
  constructor(...fields) {
    if (fields.length === 0) super(Right.now() + shiftMs)
    else super(...fields)
  }

  static now() {
    return Right.now() + shiftMs
  }
}
