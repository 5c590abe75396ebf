/** Restarts the Compose fleet with the commands in docs/backup.md. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '#support/free-ports.ts'
import { test } from '#tap'
import { Compose, requireFreePorts } from './compose.ts'
import { commandsOf, Shell } from './manual.ts'

const [restart] = commandsOf('backup.md', 'Docker Compose')

test('the documented restart keeps all entries, and stops no node after a failed backup', async (t) => {
  await requireFreePorts()
  const [consolePort] = await freePorts(1)
  const compose = new Compose(`ringhold-test-${process.pid}`)
  const shell = new Shell({ COMPOSE_PROJECT_NAME: compose.project, CONSOLE_PORT: String(consolePort) })
  t.teardown(async () => {
    await compose.run('down', '--volumes', '--remove-orphans', '--timeout', '1')
    shell.remove()
  })
  // The shell's folder has no source code to build from, and this machine may have `docker-compose` only.
  await compose.run('build')
  await shell.run(`docker() { shift; command ${compose.command.join(' ')} "$@"; }`)
  const cli = (words: string) => shell.run(`docker compose run --rm ringhold ${words}`)
  await shell.run('docker compose up --detach')
  await cli('wait 5 --timeout 5m')
  await cli('fill 3000 --timeout 1m')
  const container = await compose.id('node-1')

  await shell.run('mkdir backups && touch backups/fleet.jsonl.gz')
  await t.rejects(shell.run(restart), /--no-overwrite keeps it/)
  t.equal(await compose.id('node-1'), container)

  await shell.run('rm -r backups')
  t.match(await shell.run(restart), /Restored 3,000 of 3,000 entries/)
  t.not(await compose.id('node-1'), container)
  t.equal(await cli('count --timeout 1m'), '3000')
  t.notOk(existsSync(join(shell.folder, 'backups/fleet.jsonl.gz')))
})
