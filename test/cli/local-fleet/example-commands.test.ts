import { join } from 'node:path'
import { ownCommand } from '#cli/fleet/own-command.js'
import { tryThis } from '#cli/local-fleet/example-commands.js'
import { checkToken } from '#cli/local-fleet/fleet-security.js'
import { test } from '#tap'
import { called, stateFolder } from '../ringhold.ts'

test('on Windows, the example commands have the syntax of PowerShell', async (t) => {
  t.intercept(process, 'platform', { value: 'win32' })
  const lines = tryThis([{ name: 'node-1', url: 'http://127.0.0.1:1' }], { RINGHOLD_STATE_DIR: "C:\\Ada's state" })
  t.match(lines[0], /^curl\.exe /)
  t.equal(lines[2], "$env:RINGHOLD_STATE_DIR='C:\\Ada''s state'; npx @ringhold/cli fill 5000")
  t.notMatch(lines.join(), '&&')
})

test('the advice about a missing access token has the syntax of the shell, and quotes the path', async (t) => {
  const file = join(stateFolder(t), 'my tokens')
  await called(['token', 'reports', 'read', '--file', file], {})
  const check = () => checkToken({ RINGHOLD_TOKENS: file })
  const assignment = `RINGHOLD_TOKEN=$(npx @ringhold/cli token dev admin --file '${file}')`
  t.throws(check, { message: `with: export ${assignment}` })
  t.intercept(process, 'platform', { value: 'win32' })
  t.throws(check, { message: `with: $env:${assignment}` })
})

test('after an install from a git URL, the examples use the name that npx finds, and forbid a download', async (t) => {
  t.equal(ownCommand({ url: 'file:///app/node_modules/ringhold/cli/dist/main.js' }), 'npx --no-install ringhold')
  t.equal(ownCommand({ url: 'file:///app/node_modules/@ringhold/cli/dist/main.js' }), 'npx @ringhold/cli')
})

test('the examples use `ringhold` only if another terminal will find it', async (t) => {
  const path = '/app/node_modules/.bin:/usr/local/bin/:/usr/bin'
  t.equal(ownCommand({ program: '/usr/local/bin/ringhold', path }), 'ringhold')
  for (const program of ['/app/node_modules/.bin/ringhold', '/opt/bin/ringhold', '/clone/cli/dist/main.js'])
    t.equal(ownCommand({ program, path }), 'npx @ringhold/cli', program)
})
