import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseEnv } from 'node:util'
import { parse } from 'yaml'
import { configOf } from '#node/config/config.js'
import { exposureErrorOf } from '#node/config/protected-mode.js'
import { test } from '#tap'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const secret = { RINGHOLD_SECRET: '0123456789abcdef0123456789abcdef' }
const tokens = { RINGHOLD_TOKENS: 'tokens' }
const tls = { RINGHOLD_TLS_CERT: 'cert.pem', RINGHOLD_TLS_KEY: 'key.pem', RINGHOLD_TLS_CA: 'ca.pem' }
const mutual = { ...tls, RINGHOLD_TLS_MUTUAL: '1' }
const optional = { ...mutual, RINGHOLD_TLS_OPTIONAL: '1' }

const errorWith = (env: NodeJS.ProcessEnv) => exposureErrorOf(configOf({ RINGHOLD_HOST: '0.0.0.0', ...env }))

test('a node may listen beyond loopback with a secret, and with access tokens or required client certificates', async (t) => {
  for (const env of [
    { ...secret, ...tokens },
    { RINGHOLD_SECRET_FILE: 'secret', ...tokens },
    { ...secret, ...mutual },
    { ...secret, ...optional, ...tokens },
    { RINGHOLD_INSECURE: '1' },
  ])
    t.equal(errorWith(env), undefined, Object.keys(env).join())
})

test('the refusal names all that is missing, with its commands, and does not advise RINGHOLD_INSECURE', async (t) => {
  const secretCure = 'openssl rand -hex 32 > secret'
  const tokensCures = ['ringhold token app write --file tokens', "echo 'anonymous admin' >> tokens"]
  const rows: [env: NodeJS.ProcessEnv, cures: string[]][] = [
    [{}, [secretCure, ...tokensCures]],
    [mutual, [secretCure]],
    [secret, tokensCures],
    [{ ...secret, RINGHOLD_TOKENS: '' }, tokensCures],
    [{ ...secret, ...tls }, tokensCures],
    [{ ...secret, ...optional }, tokensCures],
  ]
  for (const [env, cures] of rows) {
    const { code, message = '' } = errorWith(env) ?? {}
    t.equal(code, 'RINGHOLD_BAD_CONFIG', Object.keys(env).join())
    t.strictSame(message.match(/(?<=`)[a-z][^`]+(?=`)/g), cures)
    t.notMatch(message, /INSECURE/)
  }
  t.match(errorWith({ ...secret, ...optional })?.message, /RINGHOLD_TLS_OPTIONAL admits clients without a certificate/)
})

test('a file in RINGHOLD_TOKEN is refused without its path, unless RINGHOLD_TOKENS is set', async (t) => {
  const file = import.meta.filename
  for (const RINGHOLD_TOKEN of [file, `"${file}"`])
    t.throws(() => configOf({ ...secret, RINGHOLD_TOKEN }), {
      code: 'RINGHOLD_BAD_CONFIG',
      message: /^[^/]*RINGHOLD_TOKEN [^/]* RINGHOLD_TOKENS[^/]*$/,
    })
  t.doesNotThrow(() => configOf({ ...secret, ...tokens, RINGHOLD_TOKEN: file }))
  for (const RINGHOLD_TOKEN of ['', `rh_${'a'.repeat(43)}`, 'a'.repeat(5_000), import.meta.dirname])
    t.doesNotThrow(() => configOf({ RINGHOLD_TOKEN }))
})

test('a variable that a byte-order mark hides is refused, without the comment before it', async (t) => {
  const names = ['\ufeffRINGHOLD_TOKENS', '\ufeff# RINGHOLD_SECRET was hunter2\nRINGHOLD_TOKENS']
  for (const env of [...names.map((name) => ({ [name]: 'tokens' })), parseEnv('\ufeffRINGHOLD_TOKENS=tokens\r\n')])
    t.throws(() => configOf(env as NodeJS.ProcessEnv), {
      code: 'RINGHOLD_BAD_CONFIG',
      message: /^(?!.*hunter2).*byte-order mark, which hides RINGHOLD_TOKENS;/s,
    })
  t.doesNotThrow(() => configOf({ '\ufeffTZ': 'UTC' }))
})

test('the Swarm file has no default for its access tokens, which would undo their later changes', async (t) => {
  t.match(readFileSync(join(root, 'deploy/swarm.yml'), 'utf8'), /^ +name: \$\{TOKENS_SECRET:\?/m)
})

test('no deployment file sets RINGHOLD_INSECURE', async (t) => {
  const deployed = readdirSync(join(root, 'deploy'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
  const others = ['Dockerfile', 'docker-compose.yml', 'docker-compose.tls.yml'].map((name) => join(root, name))
  t.strictSame(
    [...deployed, ...others].filter((path) => readFileSync(path, 'utf8').includes('RINGHOLD_INSECURE')),
    [],
  )
})

test("the variables of the manual's CI service let an open node listen on all addresses", async (t) => {
  const [, block] = /^### A service in a CI job.*?```yaml\n(.*?)```/ms.exec(
    readFileSync(join(root, 'docs/deploy.md'), 'utf8'),
  )
  const { env } = parse(block).services.ringhold
  t.equal(errorWith(env), undefined)
  t.match(configOf(env), { respPort: 7201, tokens: undefined, warnings: [] })
})
