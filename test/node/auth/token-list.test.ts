import { test } from 'tap'
import { type AccessRequest, allowed, type Permission, type Principal, unrestricted } from '#node/auth/principal.js'
import { lineOf, TokenList } from '#node/auth/token-list.js'

const list = new TokenList(
  [
    '# who may do what',
    '',
    lineOf('shop', 'token-of-shop', ['write', 'stock:read', 'secret:none']),
    `${lineOf('reports', 'token-of-reports', ['stock:admin', '500/s'])}   # behind it`,
    'anonymous default:read',
  ].join('\r\n'),
)

test('each line grants its permissions, and a per-cache scope overrides the general one', async (t) => {
  const may = (principal: Principal | undefined, type: AccessRequest['type'], cache: string) =>
    principal !== undefined && allowed(principal, { type, cache })
  const rows: [pass: Principal | undefined, cache: string, scope: Permission][] = [
    [list.passOf('token-of-shop'), 'default', 'write'],
    [list.passOf('token-of-shop'), 'stock', 'read'],
    [list.passOf('token-of-shop'), 'secret', 'none'],
    [list.passOf('token-of-reports'), 'stock', 'admin'],
    [list.passOf('token-of-reports'), 'default', 'none'],
    [list.anonymous, 'default', 'read'],
    [list.anonymous, 'stock', 'none'],
    [list.passOf('token-of-unknown'), 'default', 'none'],
    [unrestricted, 'default', 'admin'],
  ]
  for (const [principal, cache, scope] of rows) {
    const can = {
      read: may(principal, 'get', cache),
      write: may(principal, 'set', cache),
      admin: may(principal, 'clear', cache),
    }
    const expected = { read: scope !== 'none', write: scope === 'write' || scope === 'admin', admin: scope === 'admin' }
    t.strictSame(can, expected, `${principal?.name} in ${cache}`)
  }
  t.equal(list.passOf('token-of-reports')?.perSecond, 500)
})

test('a principal stays valid across a reload if its line is unchanged', async (t) => {
  const [shop, reports] = [lineOf('shop', 's', ['write']), lineOf('reports', 'r', ['read'])]
  const before = new TokenList(`${shop}\n${reports}`)
  const after = new TokenList(`${lineOf('reports', 'r', ['admin'])}\n${shop}`, before)
  const principals = ['s', 'r'].map((token) => before.passOf(token) as Principal)
  t.strictSame(
    principals.map((principal) => after.has(principal)),
    [true, false],
  )
})

test('an invalid line is reported with its number and the reason', async (t) => {
  const hash = `sha256:${'0'.repeat(64)}`
  const rows: [text: string, message: RegExp][] = [
    ['shop write', /line 1: "shop" must be followed by/],
    [`\nshop ${hash} wirte`, /line 2: "wirte" is not a permission/],
    [`shop ${hash} Stock:read`, /"Stock" is not a valid cache name/],
    [`shop ${hash} a:b:read`, /not a permission/],
    [`shop ${hash}\nshop ${hash}`, /"shop" is used twice/],
    [`-shop ${hash}`, /the name must have/],
  ]
  for (const [text, message] of rows)
    t.throws(() => new TokenList(text), { code: 'RINGHOLD_BAD_CONFIG', message }, JSON.stringify(text))
})

test('a file with too many access tokens is refused', async (t) => {
  const fileOf = (length: number) =>
    Array.from({ length }, (_, at) => `app-${at} sha256:${'0'.repeat(64)} read`).join('\n')
  t.doesNotThrow(() => new TokenList(fileOf(1_000)))
  t.throws(() => new TokenList(fileOf(1_001)), { code: 'RINGHOLD_BAD_CONFIG', message: /line 1001/ })
})
