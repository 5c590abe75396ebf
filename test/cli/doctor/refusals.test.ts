import { refusalFindings, refusalListsOf } from '#cli/doctor/refusals.js'
import { test } from '#tap'

test("each refusal has a reason, which doctor's advice includes", async (t) => {
  const expected = {
    other: /commands that the nodes do not know/,
    'config|set': /does not support CONFIG SET\./,
    lpush: /job queues/,
    'script:keys': /only one key/,
    'lua:struct': /a library/,
    'script:limit': /names the limit/,
    set: /lacked the permission/,
  }
  const { set: _, ...refused } = expected
  const stats = new Map([
    ['a', { refusedCommands: Object.fromEntries(Object.keys(refused).map((name) => [name, 1])) }],
    ['b', { deniedCommands: { set: 8 } }],
  ])
  const [lists, findings] = [refusalListsOf(stats), refusalFindings(stats)]
  t.strictSame(
    findings.map(({ code, nodes }) => `${code} ${nodes}`),
    ['commands-refused a', 'commands-denied b', 'script-limit a'],
  )
  const rows = lists.flatMap(({ refusals }, at) => refusals.map((row) => ({ ...row, advice: findings[at].advice })))
  t.match(Object.fromEntries(rows.map(({ command, reason }) => [command, reason])), expected)
  for (const { command, reason, advice } of rows) t.ok(advice.includes(reason), command)
})
