/** Runs the guide to a local fleet with access tokens and TLS, and the commands that `ringhold up` then prints. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { tryRedis, tryThis } from '#cli/local-fleet/example-commands.js'
import { StateFolder } from '#cli/local-fleet/state-folder.js'
import { test } from '#tap'
import { called, fleetPorts, stateFolder } from '../ringhold.ts'
import { guidedFleet } from './guided-fleet.ts'

test('up works with access tokens and TLS by the guide, and so do the commands that it prints', async (t) => {
  const { env, output, paste, stop } = await guidedFleet(t, await fleetPorts())
  t.notMatch(output(), /rh_[\w-]{43}/, 'the access token is not printed')
  const [put, get] = output().match(/^ {2}curl .*$/gm) ?? []
  t.match(await paste(put), /201 Created/)
  t.match(await paste(get), /200 OK.*Hello$/s)
  t.match(await paste(get?.replace(/-H ".*"/, '')), /401 Unauthorized/)
  t.match(await paste(/^ {2}(.*?) fill /m.exec(output())?.[1]?.concat(' get greeting')), 'Hello')
  t.match(await called(['stop', '2'], env), { code: 0 }, 'a command for local nodes finds the access token')
  await stop()
  t.notOk(existsSync(new StateFolder(env).tokenPath))
})

test('up refuses a missing or unknown access token at once, and prints only reads for a read-only one', async (t) => {
  const folder = stateFolder(t)
  const env = { RINGHOLD_STATE_DIR: folder, RINGHOLD_TOKENS: join(folder, 'tokens') }
  const { stdout: token } = await called(['token', 'reports', 'read', '--file', env.RINGHOLD_TOKENS], {})
  t.match(await called(['up'], env), { code: 2, stderr: /needs an access token.*export RINGHOLD_TOKEN=/ })
  t.match(await called(['up', '--token', 'wrong'], env), { code: 2, stderr: /is not listed in/ })
  const mixedUp = { RINGHOLD_STATE_DIR: folder, RINGHOLD_TOKEN: env.RINGHOLD_TOKENS }
  t.match(await called(['up'], mixedUp), { code: 2, stderr: /RINGHOLD_TOKEN is the path of a file/ })
  const nodes = [{ name: 'node-1', url: 'http://a:1', respPort: 2 }]
  const reader = { ...env, RINGHOLD_TOKEN: token.trim() }
  t.notMatch(tryThis(nodes, reader).join(), /PUT|fill/)
  t.match(tryRedis(nodes, reader), /^REDISCLI_AUTH=\S+ \S+ redis-cli -p 2 ping$/)
})
