import { type AccessRequest, allowed, type Permission, type Principal, unrestricted } from '#node/auth/principal.js'
import { lineOf, TokenList } from '#node/auth/token-list.js'
import { test } from '#tap'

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
      admin: may(principal, 'flush', cache),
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

test('a line is written only if it grants exactly the given permissions', async (t) => {
  const refused: [name: string, words: string[], message: RegExp][] = [
    ['chat', ['write', 'publish=socket.io#*', 'payments:none'], /"publish=socket.io#\*" contains "#"/],
    ['chat', ['write', '#', 'payments:none'], /contains "#"/],
    ['chat', ['read\nanonymous admin'], /line break/],
    ['chat', ['read\ranonymous admin'], /line break/],
    ['chat', ['subscribe=site admin'], /a space in its channel/],
    ['chat', ['subscribe=site\u00a0admin'], /a space in its channel/],
    ['chat', ['subscribe=site '], /a space in its channel/],
    ['chat', ['write', 'read'], /"read" would cancel "write"/],
    ['chat', ['payments:none write', 'payments:read'], /"payments:read" would cancel "payments:none"/],
    ['chat', ['5/s', '500/s'], /would cancel/],
    ['#chat', ['read'], /not a valid name/],
    ['anonymous admin #', [], /not a valid name/],
  ]
  for (const [name, words, message] of refused)
    t.throws(() => lineOf(name, 'secret', words), { code: 'RINGHOLD_BAD_CONFIG', message }, JSON.stringify(words))
  const words = ['read write', 'write', 'stock:none', 'publish=a subscribe=b* 5/s']
  t.match(new TokenList(lineOf('chat', 'secret', words)).passOf('secret'), {
    scope: 'write',
    perSecond: 5,
    channels: [{ name: 'a' }, { name: 'b' }],
  })
})

test('a comment that starts inside a word is still a comment, and its line is noted', async (t) => {
  const line = (name: string, rest: string) => `${lineOf(name, name, ['write'])} ${rest}`
  const lines = ['## a#b', line('a', 'publish=io#* stock:none'), line('b', '# see a#b'), line('c', 'publish=c\t#c')]
  const loaded = new TokenList(lines.join('\n'))
  t.strictSame([loaded.truncatedLines, loaded.passOf('a')?.caches.size], [[2], 0])
})

test('the digest ignores comments, spacing, order and line ends, and follows every change of what is granted', async (t) => {
  const words = ['read', 'stock:write', 'vault:none', 'publish=a*', 'subscribe=b', '5/s']
  const shop = lineOf('shop', 'one', words)
  const digestOf = (...lines: string[]) => new TokenList(lines.join('\n')).digest
  const original = digestOf(shop, 'anonymous read')
  t.equal(digestOf('# The clients.\r', '\tanonymous   READ # for now\r', '', `${shop}\r`, ''), original)
  t.equal(digestOf(lineOf('shop', 'one', words.toReversed()), 'anonymous read'), original)
  const changed = [
    digestOf(shop),
    digestOf('anonymous read'),
    digestOf(shop, 'anonymous write'),
    digestOf(lineOf('shop', 'two', words), 'anonymous read'),
    digestOf(lineOf('blog', 'one', words), 'anonymous read'),
    digestOf(shop.replace('a*', 'a'), 'anonymous read'),
    ...words.map((_, at) => digestOf(lineOf('shop', 'one', words.toSpliced(at, 1)), 'anonymous read')),
  ]
  t.equal(new Set([original, ...changed]).size, 1 + changed.length)
})
