import { conditionVersionsMax } from '@ringhold/sdk/internal/protocol'
import { executeWithAnyCondition, longConditionAttemptsMax } from '#node/http/keys/preconditions.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { test } from '#tap'

test('a write with a very long condition gives up when its key keeps changing', async (t) => {
  const condition = { type: 'not-version', versions: Array(conditionVersionsMax + 1).fill(0) } as const
  const command = NodeCommand.of({ type: 'delete', cache: 'default', key: Buffer.from('k'), condition })
  let version = 0
  const execute = () => ({ outcome: { type: 'condition-failed', version: ++version }, by: 'n1' }) as const
  await t.rejects(executeWithAnyCondition(command, execute), { code: 'RINGHOLD_OVERLOADED', executed: 'no' })
  t.equal(version, longConditionAttemptsMax)
})
