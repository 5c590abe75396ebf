import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { problemReply } from '#node/net/problems.js'
import { test } from '#tap'

test('a command that reached its coordinator too late gets status 504, and is reported as not executed', async (t) => {
  const { status, body } = problemReply(new RingholdError('RINGHOLD_TIMEOUT', { executed: 'no' }), 'node-1')
  t.equal(status, 504)
  t.match(JSON.parse(body.toString()), { code: 'RINGHOLD_OWNER_TIMEOUT', executed: 'no' })
})
