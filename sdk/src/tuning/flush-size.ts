/**
 * The flush size is the number of commands for one node after which the client writes to the socket, without waiting
 * for the end of the event-loop iteration.
 *
 * If the client flushed only at the end of an iteration, a node that gets most of the calls would idle while the client
 * reads replies and builds commands, and the client would idle while the node executes them. So the calls in flight are
 * pipelined in four writes, and the node executes one batch while the client builds the next:
 *
 *       client   │ 1 │ 2 │ 3 │ 4 │ 1 │ 2 │ …
 *       node         │ 1 │ 2 │ 3 │ 4 │ 1 │ …
 */

const writesInRound = 4
/**
 * The smallest number of commands that is worth a separate socket write. Every flush size is a multiple of it, so the
 * flush size only needs checking at those multiples.
 */
export const flushMin = 32
/** The largest number of commands that the client buffers before it writes to the socket. */
export const flushMax = 256

/** Returns how many commands to buffer before a socket write, given the number of calls in flight. */
export function flushSizeOf(inFlight: number): number {
  return Math.min(flushMax, Math.max(flushMin, Math.round(inFlight / writesInRound / flushMin) * flushMin))
}
