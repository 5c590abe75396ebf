import {
  type ByteCommand,
  FrameReader,
  FrameWriter,
  Names,
  packTags,
  writeCommand,
} from '@ringhold/sdk/internal/protocol'
import { NodeCommand } from '#node/replication/node-command.js'
import { test } from '#tap'

const place = { cache: 'default', key: Uint8Array.of(107) }
const write = { ...place, condition: { type: 'present' }, ack: 'one', ttlMs: 5 } as const
const tags = packTags(['a'])
const commands: ByteCommand[] = [
  { type: 'get', ...place, isWhole: true, isDuplicate: true },
  { type: 'set', ...write, value: Uint8Array.of(1), contentType: 'text/plain', tags, neverExpires: true },
  { type: 'delete', ...place },
  { type: 'increment', ...write, by: 2n, initial: 3n, min: 1n, max: 9n },
  { type: 'get-and-touch', ...write, valueBytesMax: 9, reportsCopies: true },
  { type: 'lease', ...place, lease: 7, waitMs: 8, loadMs: 9, ttlMs: 10, tags },
]
const ofNode = {
  isMove: true,
  dueAt: 1,
  reserved: 2,
  caller: { destroyed: true },
  retryMs: 3,
  operation: Uint8Array.of(4),
  guard: { version: 5, lateAt: 6 },
}

function readInto(view: NodeCommand, command: ByteCommand): NodeCommand {
  const writer = new FrameWriter()
  const sequence = command.type === 'delete' ? 0 : 4
  writeCommand(writer, command, { id: 1, isDirect: false, sequence, sentMs: 5, leftMs: 6, hasValueLimit: true })
  const reader = new FrameReader({ frameBytesMax: 1_024, fault: 'RINGHOLD_BAD_REQUEST' })
  reader.feed(writer.take())
  reader.next()
  return view.read(reader, new Names())
}

test('a reused view keeps no field of an earlier command', async (t) => {
  for (const earlier of commands)
    for (const command of commands) {
      const used = Object.assign(readInto(new NodeCommand(), earlier), ofNode, {
        isBorrowed: true,
        ticket: 7,
        token: 8,
      })
      const expected = { ...readInto(new NodeCommand(), command) }
      t.strictSame({ ...readInto(used, command) }, expected, `${command.type} after ${earlier.type}`)
    }
})

test("a kept command has the node's fields, and owns its bytes", async (t) => {
  const view = Object.assign(readInto(new NodeCommand(), commands[1] as ByteCommand), ofNode, { isBorrowed: true })
  const kept = view.kept()
  view.bytes.fill(0)
  t.type(kept, NodeCommand)
  t.hasStrict({ ...kept }, { ...ofNode, isBorrowed: false })
  t.same([[...kept.key], [...kept.value]], [[107], [1]])
})
