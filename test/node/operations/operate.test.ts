/** Tests operations as a pure function, without a node. */
import { test } from 'tap'
import { operate } from '#node/operations/operate.js'
import { decodeResult, encodeProgram } from '#node/operations/wire/program.js'
import { latin1Of } from '#node/operations/wire/request.js'
import { memberCommandOf } from '#node/resp/commands/group-access.js'
import { contextAt } from './context.ts'

const settings = {
  replyBytesMax: 4_096,
  valueBytesMax: 4_096,
  defaultTtlMs: undefined,
  protocol: 2,
  cache: 'c',
} as const

test('the random members of a set follow from the randomness in the context', async (t) => {
  const commands = ['SADD k a b c d e f g h i j', 'SRANDMEMBER k', 'SPOP k', 'SPOP k']
  const program = encodeProgram(
    settings,
    commands.map((command) => memberCommandOf(command.split(' '))),
  )
  const drawn = (fraction: number): string[] => {
    const context = contextAt(0, () => fraction)
    const [, ...members] = decodeResult(operate(program, undefined, context).reply)
    return (members as Uint8Array[]).map(latin1Of)
  }
  t.strictSame(drawn(0), ['a', 'a', 'b'])
  t.strictSame(drawn(0.99), ['j', 'j', 'i'])
})
