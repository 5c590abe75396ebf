import * as fc from 'fast-check'
import { keepValueTexts, storedOf } from '#node/http/keys/batch-values.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'
import { type RestApp, restApp } from '../rest-app.ts'

const base = '/v1/caches/default'
const json = { 'content-type': 'application/json' }

const post = ({ app }: RestApp, payload: string | Buffer, path = 'batch') =>
  app.inject({ method: 'POST', url: `${base}/${path}`, headers: json, payload })
const put = ({ app }: RestApp, key: string, payload: string) =>
  app.inject({ method: 'PUT', url: `${base}/keys/${key}`, headers: json, payload })
const get = ({ app }: RestApp, key: string) => app.inject({ method: 'GET', url: `${base}/keys/${key}` })

test('a batch stores and returns JSON exactly as it is written', async (t) => {
  const rest = restApp(t)
  const samples = [
    '{"id":1234567890123456789,"f":1.0}',
    '{ "2": -0,\n "1": "\\u00e9\\ud800", "1": 1E+999 }',
    '1.50',
    'null',
  ]
  for (const text of samples) {
    const reply = await post(rest, `{"commands":[{"value": ${text} ,"type":"set","key":"a"},{"type":"get","key":"a"}]}`)
    t.equal(reply.headers['content-type'], 'application/json; charset=utf-8')
    t.ok(reply.body.endsWith(`"value":${text}}]}`), reply.body)
    t.equal((await get(rest, 'a')).body, text)
  }
})

test('the source text of each value is found, whatever surrounds it', async (t) => {
  const space = fc.constantFrom('', ' ', '\r\n\t')
  const tricky = fc.string({ unit: fc.constantFrom('"', '\\', ':', ',', '{', '}', '[', ']', 'value', 'é') })
  const value = fc
    .tuple(fc.oneof(fc.jsonValue(), fc.array(fc.record({ value: tricky }))), fc.constantFrom(0, 2))
    .filter(([found]) => typeof found !== 'string')
    .map(([found, indent]) => JSON.stringify(found, undefined, indent))
  const name = fc.constantFrom('"value"', '"v\\u0061lue"')
  const command = fc.record({ value: fc.option(value), name, space, key: tricky, isRepeated: fc.boolean() })
  const property = fc.property(fc.array(command), fc.boolean(), (commands, isListRepeated) => {
    const items = commands.map(({ value, name, space, key, isRepeated }) => {
      const fields = value === null ? [] : [...(isRepeated ? ['"value":[0]'] : []), [name, ':', value].join(space)]
      return `{${[`"key":${JSON.stringify(key)}`, ...fields, '"values":["value"]'].join(`${space},${space}`)}}`
    })
    const text = `{${isListRepeated ? '"commands":[{"value":1},{"value":2}],' : ''}"commands":[${items}]}`
    const body = JSON.parse(text) as { commands: { value?: unknown }[] }
    keepValueTexts(body, text)
    return commands.every(({ value }, at) => {
      const found = body.commands[at] as { value?: unknown }
      return value === null ? !('value' in found) : Buffer.from(storedOf(found).value).toString() === value
    })
  })
  await holds(t, 'JSON values', property, 300)
})

test('a deeply nested value does not fail its batch', async (t) => {
  const rest = restApp(t)
  const deep = '['.repeat(50_000) + ']'.repeat(50_000)
  await put(rest, 'job', '"once"')
  const commands = `{"type":"take","key":"job"},{"type":"set","key":"d","value":${deep}},{"type":"get","key":"d"}`
  const reply = await post(rest, `{"commands":[${commands}]}`)
  const [taken, stored] = reply.json().outcomes
  t.match([taken, stored], [{ status: 200, value: 'once' }, { status: 201 }])
  t.ok(reply.body.endsWith(`"value":${deep}}]}`))
})

test('a stored value that only claims to be JSON cannot alter the reply', async (t) => {
  const rest = restApp(t)
  for (const text of ['1},{"status":200', '', '\ufeff{}']) {
    await put(rest, 'a', text)
    const { outcomes } = (await post(rest, '{"commands":[{"type":"get","key":"a"}]}')).json()
    t.strictSame(
      outcomes.map(({ base64 }: { base64: string }) => Buffer.from(base64, 'base64').toString()),
      [text],
    )
  }
})

test('a JSON body may start with a byte-order mark, and must be UTF-8', async (t) => {
  const rest = restApp(t)
  const text = '{"commands":[{"type":"set","key":"a","value":"Zoë"}]}'
  const refused: [Buffer, RegExp][] = [
    [Buffer.from(text, 'latin1'), /invalid UTF-8 near byte 48; encode it as UTF-8/],
    [Buffer.from(`\ufeff${text}`, 'utf16le'), /looks like UTF-16/],
    [Buffer.from(text, 'utf16le').swap16(), /looks like UTF-16/],
  ]
  for (const [body, detail] of refused)
    t.match((await post(rest, body)).json(), { code: 'RINGHOLD_BAD_REQUEST', detail })
  t.equal((await get(rest, 'a')).statusCode, 404)
  await post(rest, `\ufeff${text}`)
  t.equal((await get(rest, 'a')).body, 'Zoë')
  t.match((await post(rest, '\ufeff{"by":5}', 'keys/n/increment')).json(), { value: 5 })
})

test('a string that UTF-8 cannot encode fails only its own command', async (t) => {
  const commands = '{"type":"set","key":"a","value":"\\ud800"},{"type":"set","key":"b","value":"\\ud83d\\ude00"}'
  const { outcomes } = (await post(restApp(t), `{"commands":[${commands}]}`)).json()
  t.match(outcomes, [{ status: 400, detail: /lone surrogate/ }, { status: 201 }])
})
