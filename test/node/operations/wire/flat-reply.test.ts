import { FrameWriter } from '@ringhold/sdk/internal/protocol'
import { CommandError } from '#node/operations/wire/errors.js'
import { flatten } from '#node/operations/wire/flat-reply.js'
import { decodeResult, encodeResult, resultBytes } from '#node/operations/wire/program.js'
import { encode, ok, type Protocol, Replies, type Reply, replyBytesMaxOf } from '#node/operations/wire/reply.js'
import { test } from '#tap'

/** Returns what a client receives for a reply that has travelled in the result of an operation. */
function received(reply: Reply, protocol: Protocol): string {
  const flat = flatten(reply, protocol, { work: 0 })
  const decoded = new Replies(decodeResult(encodeResult([flat], resultBytes(flat))))
  const writer = new FrameWriter(replyBytesMaxOf(decoded))
  encode(writer, decoded, protocol)
  return Buffer.from(writer.bytes).toString('latin1').replaceAll('\r\n', ' ')
}

test('a nested reply reaches the client in its protocol', async (t) => {
  const reply = [new Map([['\xff', [null, -7n]]]), new Set([Buffer.from('ab')]), ok, new CommandError('ERR x'), []]
  t.equal(received(reply, 2), '*5 *2 $1 \xff *2 $-1 :-7 *1 $2 ab +OK -ERR x *0 ')
  t.equal(received(reply, 3), '*5 %1 $1 \xff *2 _ :-7 ~1 $2 ab +OK -ERR x *0 ')
})

test('an integer of any size is written in decimal', async (t) => {
  const integers = [0, 9, 10, 99, 100, -1, 2 ** 31 - 1, 2 ** 31, 2 ** 32 + 5, -(2 ** 31), 2n ** 63n - 1n]
  t.equal(received(integers, 2), `*11 :${integers.join(' :')} `)
})
