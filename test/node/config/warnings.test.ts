import { configOf } from '#node/config/config.js'
import { isRounded, jsonDepthMax, pathText, walkJson } from '#node/config/json-source.js'
import { readSecretFile } from '#node/config/secret-file.js'
import { test } from '#tap'

const secret = '0123456789abcdef0123456789abcdef'

test('a variable that cannot do what it seems to say gets one warning, and an ordinary one gets none', async (t) => {
  const rows: [name: string, ordinary: string[], mistaken: string[]][] = [
    [
      'ALLOWED_HOSTS',
      ['a.example, my_app', '[::1]'],
      ['a.b:7001', `http://me:${secret}@a.b`, '*.b', '.b', 'a.b.', 'a.b;c.d', 'a.b # web'],
    ],
    ['ZONE', ['eu west', '"rack#4"', '10.0.0.1'], ['a # rack 4', '$(ZONE)', '"a', 'a,b']],
    ['SEEDS', ['a:80', 'http://[::1]:7101/'], ['a', 'http://a', '[::1]']],
    ['URL', ['https://a.example'], ['http://0.0.0.0:7001']],
    ['LEAVE_TIMEOUT_MS', ['10000', '10000.0', '1e4'], ['10.000']],
    ['CACHES', ['{"a":{"ttlMs":1},"b":{"ttlMs":1}}'], ['{"a":{},"\\u0061":{}}', '{"a":{"ttlMs":1,"ttlMs":2}}']],
    ['SECRET', [secret, `secret${secret}==`], [`RINGHOLD_SECRET=${secret}`, '$RINGHOLD_SECRET']],
  ]
  for (const [name, ordinary, mistaken] of rows) {
    for (const text of [...ordinary, ...mistaken]) {
      const { warnings = [] } = configOf({ [`RINGHOLD_${name}`]: text })
      const named = warnings.map((warning) => !warning.includes(secret) && warning.split(' ')[0])
      t.strictSame(named, mistaken.includes(text) ? [`RINGHOLD_${name}`] : [], text)
    }
  }
})

test('a secret file with an assignment keeps its meaning, and gets a warning', async (t) => {
  const line = `RINGHOLD_SECRET=${secret}`
  t.match(readSecretFile(Buffer.from(line)), { secrets: [line], warnings: [/line 1 begins with a name/] })
})

test('a secret in base64 without padding is not printed as a missing file', async (t) => {
  t.throws(() => configOf({ RINGHOLD_SECRET_FILE: 'q3Zx/8KpT1vB'.repeat(4) }), /holds a credential itself/)
  t.doesNotThrow(() => configOf({ RINGHOLD_SECRET_FILE: '/Users/Shared/Library/ringhold/secrets/fleet1' }))
})

test('a walk finds the source of each JSON value, down to the greatest depth', async (t) => {
  const walk = (text: string) => {
    const seen: string[] = []
    walkJson(text, { visit: (path, source) => seen.push(`${pathText(path)}=${source}`) })
    return seen
  }
  t.strictSame(walk('{ "a:" : [1.0, "\\"],"], "b": { } }'), [
    'a:[0]=1.0',
    'a:[1]="\\"],"',
    'a:=[1.0, "\\"],"]',
    'b={ }',
  ])
  t.equal(walk('['.repeat(50_000) + ']'.repeat(50_000)).length, jsonDepthMax)
})

test('a number is rounded only if it reads back as another decimal', async (t) => {
  const rounded = ['9007199254740993', '-0.10000000000000001', '1e-400', '1e400']
  const exact = ['0.1', '1.500000000000000000', '0e5', '0.00000000000000000012', '12E+30', '"1e400"', 'true']
  t.strictSame([...rounded, ...exact].filter(isRounded), rounded)
})
