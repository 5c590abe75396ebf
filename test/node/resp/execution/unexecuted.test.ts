/** Tests the translation of outcomes that hand a command back. Their bytes are part of the peer protocol. */
import type { Outcome } from '@ringhold/sdk/internal/protocol'
import { Unexecuted } from '#node/operations/wire/program.js'
import { late } from '#node/replication/commands/late-writes.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { unexecutedOf } from '#node/resp/execution/unexecuted.js'
import { test } from '#tap'

const clock = { now: () => 100 }
const commandWith = (fields: Partial<NodeCommand>) => Object.assign(new NodeCommand(), fields)
const hit = (value: Uint8Array): Outcome => ({ type: 'hit', value, contentType: '', version: 0 })

test('the result of an operation names why it was not executed, and a plain value never does', async (t) => {
  for (const [reason, bytes] of [
    [new Unexecuted('tooLarge', 0x01_02_03), Uint8Array.of(7, 3, 2, 1, 0)],
    [Unexecuted.unknownScript, Uint8Array.of(9)],
    [Unexecuted.postponed, Uint8Array.of(10)],
  ] as const) {
    t.strictSame(reason.encode(), bytes)
    t.strictSame(unexecutedOf(commandWith({ operation: Uint8Array.of() }), hit(bytes), clock), reason)
    t.equal(unexecutedOf(commandWith({}), hit(bytes), clock), undefined)
  }
})

test('a late write is told apart from a failed condition', async (t) => {
  const reasonOf = (fields: Partial<NodeCommand>) => unexecutedOf(commandWith(fields), late(7), clock)
  const condition = { type: 'absent' } as const
  t.strictSame(reasonOf({ guard: { version: 5, lateAt: 200 } }), { type: 'late', version: 7 })
  t.strictSame(reasonOf({ condition, guard: { version: 5, lateAt: 100 } }), { type: 'late', version: 7 })
  t.equal(reasonOf({ condition, guard: { version: 5, lateAt: 200 } }), undefined)
  t.equal(reasonOf({ condition, guard: { version: 7, lateAt: 100 } }), undefined)
  t.equal(reasonOf({ condition }), undefined)
})
