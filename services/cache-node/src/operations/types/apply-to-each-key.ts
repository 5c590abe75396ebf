/** Runs a command with several keys at a coordinator that has all of them: one key several times, or one group. */
import type { Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import type { Reply } from '../wire/reply.ts'
import { Request } from '../wire/request.ts'

/** The estimated CPU cost per key of a multi-key command, in nanoseconds. */
const keyWork = 1_000

/** Calls `apply` once per key argument, as in `DEL k k`, and combines the replies. */
export function applyToEachKey(
  command: Command,
  request: Request,
  keyStep: number,
  state: KeyState,
  apply = command.apply as NonNullable<Command['apply']>,
): Reply {
  if (request.count === 1 + keyStep && !command.isList) return apply(state, { command, request })
  const replies: Reply[] = []
  for (let at = 1; at < request.count; at += keyStep) {
    const offsets = [request.from(0), request.to(0), request.from(at), request.to(at)]
    if (keyStep === 2) offsets.push(request.from(at + 1), request.to(at + 1))
    state.work += keyWork
    replies.push(apply(state, { command, request: new Request(request.bytes, 0, offsets) }))
  }
  if (command.isList) return replies
  // The keys of a command reply either with a count each, as for `DEL`, or all with `OK`, as for `MSET`.
  return replies.reduce<Reply>((sum, reply) => (typeof reply === 'number' ? (sum as number) + reply : reply), 0)
}
