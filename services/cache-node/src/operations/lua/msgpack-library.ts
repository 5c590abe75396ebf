/** The `cmsgpack` library, with the interface and the error messages that it has in Redis. */
import { extend } from './library.ts'
import { MsgpackDecoder } from './msgpack-decoder.ts'
import { MsgpackEncoder } from './msgpack-encoder.ts'
import type { Stack } from './stack.ts'

export function openMsgpackLibrary(main: Stack): void {
  extend(main, 'cmsgpack', {
    pack: (stack) => {
      if (stack.top === 0) stack.failArgument(0, 'MessagePack pack needs input.')
      return stack.result(new MsgpackEncoder(stack).encode())
    },
    unpack: (stack) => unpack(stack, 0, 0),
    unpack_one: (stack) => unpack(stack, 1, offsetOf(stack, 2)),
    unpack_limit: (stack) => unpack(stack, stack.number(2) | 0, offsetOf(stack, 3)),
  })
}

function offsetOf(stack: Stack, index: number): number {
  return stack.isAbsent(index) ? 0 : stack.number(index) | 0
}

/**
 * Returns the offset of the remaining input, or -1 at its end, followed by at most `limit` values. If `limit` and
 * `offset` are both 0, it returns all values and no offset.
 */
function unpack(stack: Stack, limit: number, offset: number): number {
  const bytes = stack.peek(1)
  if (offset < 0 || limit < 0) stack.fail(`Invalid request to unpack with offset of ${offset} and limit of ${limit}.`)
  if (offset > bytes.length) stack.fail(`Start offset ${offset} greater than input length ${bytes.length}.`)
  const isWhole = limit === 0 && offset === 0
  const decoder = new MsgpackDecoder(stack, bytes, offset)
  let count = 0
  for (; decoder.at < bytes.length && (isWhole || count < limit); count++) {
    stack.reserveResult('too many return values at once; use unpack_one or unpack_limit instead.')
    decoder.push()
  }
  if (isWhole) return count
  stack.push(decoder.at === bytes.length ? -1 : decoder.at)
  stack.api.lua_insert(stack.thread, -count - 1)
  return count + 1
}
