import { type ErrorEntry, errorOf, errorTable, isErrorCode, problemOf, RingholdError } from '#sdk/protocol/index.js'
import { test } from '#tap'

const entries = Object.entries(errorTable) as [keyof typeof errorTable, ErrorEntry][]

test('every error has a RINGHOLD_ code, a title without a full stop and advice that is a sentence', async (t) => {
  const bad = entries.filter(
    ([code, { title, advice }]) =>
      !/^RINGHOLD_[A-Z]+(_[A-Z]+)*$/.test(code) || !/^[A-Z].*[^.]$/.test(title) || !/^[A-Z].*\.$/.test(advice),
  )
  t.strictSame(bad, [])
})

test('every status is 4xx or 5xx, and every title is unique', async (t) => {
  t.ok(entries.every(([, { status }]) => status === undefined || (status >= 400 && status < 600)))
  t.equal(new Set(entries.map(([, { title }]) => title)).size, entries.length)
})

test('client errors are not retryable and were not executed', async (t) => {
  const passing = ['RINGHOLD_WRONG_OWNER', 'RINGHOLD_OTHER_FLEET', 'RINGHOLD_QUOTA_EXCEEDED']
  for (const [code, { status, retryable, executed }] of entries) {
    if (status === undefined || status >= 500 || passing.includes(code)) continue
    t.same([retryable, executed], [false, 'no'], code)
  }
})

test('only errors after which the command may have run have executed set to unknown', async (t) => {
  const unknown = entries.filter(([, { executed }]) => executed === 'unknown').map(([code]) => code)
  t.strictSame(unknown, [
    'RINGHOLD_INTERNAL',
    'RINGHOLD_OWNER_UNREACHABLE',
    'RINGHOLD_TOO_FEW_COPIES',
    'RINGHOLD_OWNER_TIMEOUT',
    'RINGHOLD_TIMEOUT',
    'RINGHOLD_CONNECTION_LOST',
    'RINGHOLD_CLOSED',
    'RINGHOLD_BAD_REPLY',
    'RINGHOLD_LOCK_LOST',
    'RINGHOLD_PARTIAL',
  ])
})

test('an error message gives the problem and the advice, and explicit facts override the table', async (t) => {
  const plain = new RingholdError('RINGHOLD_TIMEOUT')
  t.equal(plain.message, 'The call timed out. Retry, or raise `timeoutMs`.')
  t.same([plain.name, plain.status, plain.retryable, plain.executed], ['RingholdError', 500, true, 'unknown'])
  const cause = new Error('why')
  const error = new RingholdError('RINGHOLD_TIMEOUT', { detail: 'too slow', executed: 'no', cause })
  t.equal(error.message, 'too slow. Retry, or raise `timeoutMs`.')
  t.same([error.executed, error.cause], ['no', cause])
})

test("an error's status is 5xx and can be assigned, while a node's reply has the status of the table", async (t) => {
  for (const [code, { status = 500, retryable }] of entries) {
    const error = new RingholdError(code)
    t.strictSame(
      [error.status, problemOf(error).status],
      [status >= 500 ? status : retryable ? 503 : 500, status],
      code,
    )
  }
  const handled = new RingholdError('RINGHOLD_UNAUTHORIZED')
  handled.status = 502
  t.strictSame([handled.status, problemOf(handled).status], [502, 401])
})

test('an error round-trips through a problem details body', async (t) => {
  for (const [code, { status }] of entries) {
    if (status === undefined) continue
    const sent = new RingholdError(code, { detail: 'what', ring: 'r1', owner: 'node-2', retryAfterMs: 2000 })
    const body = Buffer.from(JSON.stringify(problemOf(sent, 'node-1')))
    const read = errorOf({ status, headers: { 'retry-after': '2' }, body })
    t.equal(read.code, code)
    t.strictSame(read.facts, { ...sent.facts, node: 'node-1', executed: sent.executed })
  }
})

test('any error response without a known code becomes RINGHOLD_BAD_REPLY', async (t) => {
  for (const body of [
    '',
    '{',
    'null',
    '[]',
    '<html>',
    '{"code":"toString"}',
    '{"code":1}',
    '{"code":"RINGHOLD_NEW"}',
  ]) {
    t.equal(errorOf({ status: 500, headers: {}, body: Buffer.from(body) }).code, 'RINGHOLD_BAD_REPLY', body)
  }
  t.notOk(isErrorCode('constructor'))
  t.notOk(isErrorCode(undefined))
})
