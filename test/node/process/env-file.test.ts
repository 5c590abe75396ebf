/** Runs the manual's check of a unit's env file, as the current user and with this build. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from '#tap'

const page = readFileSync(new URL('../../../docs/changing-settings.md', import.meta.url), 'utf8')
const [, printed = ''] = /^```sh\n(.*?)^```/ms.exec(page) ?? []
const main = createRequire(import.meta.url).resolve('@ringhold/cache-node/main')

test('the check passes an ordinary file, and fails for a line that systemd drops or joins to another', async (t) => {
  const file = join(t.testdir(), 'env')
  const commands = printed
    .replace(/sudo( -u ringhold)? /g, '')
    .replace('node --env-file', '"$NODE" --env-file')
    .replaceAll('/etc/ringhold/env', '"$FILE"')
    .replace(/\/opt\/\S+/, '"$MAIN"')
  const check = (text: string) => {
    writeFileSync(file, text)
    const env = { PATH: process.env.PATH, NODE: process.execPath, FILE: file, MAIN: main }
    return spawnSync('bash', ['-c', commands], { env, encoding: 'utf8' })
  }
  const ordinary = ['# The size.', 'RINGHOLD_MEMORY=64MiB', '', '  RINGHOLD_ZONE="a b"\r', 'RINGHOLD_SEEDS=']
  t.match(check([...ordinary, `RINGHOLD_CACHES='{"a":{}}'`, ''].join('\n')), { status: 0 })
  t.match(check('RINGHOLD_MEMORY=much\n'), { status: 2, stderr: /RINGHOLD_MEMORY=much is not a size/ })
  const dropped = ['export RINGHOLD_ZONE=a', 'RINGHOLD_ZONE a', '"RINGHOLD_ZONE=a"', '\ufeffRINGHOLD_ZONE=a']
  const lost = [
    ...dropped,
    '# A path: \\',
    '; A comment',
    'RINGHOLD_WEIGHT=1 # each',
    'TZ="UTC',
    "TZ='UTC",
    'TZ= "UTC',
    'TZ="UTC\\"',
  ]
  for (const line of lost) {
    const { status, stdout } = check(`RINGHOLD_MEMORY=64MiB\n${line}\nRINGHOLD_COPIES=3\n`)
    t.strictSame([status, stdout], [1, 'Correct line 2\n'], line)
  }
})
