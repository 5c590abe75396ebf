import { Audit, auditEveryMs } from '#node/auth/audit.js'
import { RateLimits } from '#node/auth/principal.js'
import { recentMs } from '#node/auth/recent-names.js'
import { test } from '#tap'

test('the first refusal of a kind is logged at once, the others once a minute', async (t) => {
  const lines: object[] = []
  let now = 0
  const log = (line: object) => lines.push(line)
  const audit = new Audit({ logger: { info: log, warn: log } as never, now: () => now })
  for (; now < 2.5 * auditEveryMs; now += 1_000) audit.refused('RINGHOLD_UNAUTHORIZED', { address: 'a' })
  audit.refused('RINGHOLD_FORBIDDEN', { by: 'shop' })
  audit.done('clear', 'stock', 'shop')
  audit.done('clear', 'stock', 'shop')
  t.match(lines, [
    { code: 'RINGHOLD_UNAUTHORIZED', count: 1, address: 'a' },
    { code: 'RINGHOLD_UNAUTHORIZED', count: 60 },
    { code: 'RINGHOLD_UNAUTHORIZED', count: 60 },
    { code: 'RINGHOLD_FORBIDDEN', count: 1, by: 'shop' },
    { command: 'clear', cache: 'stock', by: 'shop', count: 1 },
  ])
  t.equal(lines.length, 5)
})

test('an access token is held to its rate limit, and the error says when to retry', async (t) => {
  let now = 0
  const rateLimits = new RateLimits(() => now)
  const principal = { name: 'shop', scope: 'read', caches: new Map(), perSecond: 10 } as const
  let taken = 0
  for (; now < 10_000; now += 20) {
    try {
      rateLimits.take(principal)
      taken++
    } catch (error) {
      t.match(error, { code: 'RINGHOLD_QUOTA_EXCEEDED' })
      const { retryAfterMs } = (error as { facts: { retryAfterMs: number } }).facts
      if (!(retryAfterMs > 0 && retryAfterMs <= 100)) t.fail(`retry after ${retryAfterMs} ms`)
    }
  }
  t.ok(taken >= 105 && taken <= 110, `${taken} commands in ten seconds, including the initial burst`)
})

test('kinds of audit lines beyond the limit are counted as one kind', async (t) => {
  let lines = 0
  const log = () => lines++
  const audit = new Audit({ logger: { info: log, warn: log } as never, now: () => 0 })
  for (let at = 0; at < 2_000; at++) audit.done('clear', `cache-${at}`, 'shop')
  t.equal(lines, 1_001)
})

test('every denial of an access token is counted, but none of an anonymous client', async (t) => {
  const audit = new Audit({ logger: { warn: () => undefined } as never })
  for (const by of ['shop', 'shop', 'blog', 'anonymous']) audit.denied(by, 'clear')
  t.strictSame(audit.deniedCommands, { clear: 3 })
})

test('the log names each access token with each command that it was denied', async (t) => {
  const lines: string[] = []
  const warn = ({ by, command }: Record<string, string>) => lines.push(`${by} ${command}`)
  const audit = new Audit({ logger: { warn } as never, now: () => 0 })
  for (const by of ['shop', 'blog', 'shop']) for (const command of ['set', 'clear']) audit.denied(by, command)
  t.strictSame(lines, ['shop set', 'shop clear', 'blog set', 'blog clear'])
})

test('throttling and refused certificates are logged once a minute for each name, and reported for five', async (t) => {
  const lines: string[] = []
  let now = 0
  const warn = ({ code, by = '', count }: Record<string, string>) => lines.push(`${code} ${by} ${count}`)
  const audit = new Audit({ logger: { warn } as never, now: () => now })
  for (const by of ['shop', 'blog', 'shop', 'shop']) audit.throttled(by)
  for (let at = 0; at < 3; at++) audit.refusedCertificate('CERT_HAS_EXPIRED', undefined)
  now = auditEveryMs
  audit.throttled('shop')
  t.strictSame(lines, [
    'RINGHOLD_QUOTA_EXCEEDED shop 1',
    'RINGHOLD_QUOTA_EXCEEDED blog 1',
    'CERT_HAS_EXPIRED  1',
    'RINGHOLD_QUOTA_EXCEEDED shop 3',
  ])
  now = recentMs
  const recent = { hasThrottled: true, certificates: ['CERT_HAS_EXPIRED'] }
  t.strictSame(audit.recentRefusalsFor({ scope: 'write' }), recent)
  t.strictSame(audit.recentRefusalsFor({ scope: 'admin' }), { ...recent, throttledAccessTokens: ['blog', 'shop'] })
  now++
  t.match(audit.recentRefusalsFor({ scope: 'admin' }), { throttledAccessTokens: ['shop'], certificates: [] })
  now += auditEveryMs
  t.strictSame(audit.recentRefusalsFor({ scope: 'write' }), { hasThrottled: false, certificates: [] })
  t.equal(audit.throttledRequests, 5)
})
