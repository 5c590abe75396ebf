import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { pipInstall } from '../lockfiles/install.ts'
import { templateFile } from './files.ts'

test('cfn-lint finds no error and no warning in the template', { timeout: 6 * patienceMs }, async (t) => {
  const folder = t.testdir()
  await pipInstall('platforms', folder)
  const lint = (input: string) => spawnSync(join(folder, 'venv/bin/cfn-lint'), { input, encoding: 'utf8' })
  const template = readFileSync(templateFile, 'utf8')
  t.match(lint(template), { status: 0, stdout: /^\s*$/ })
  t.match(
    lint(template.replace('StopTimeout:', 'StopTime:')),
    { status: 2, stdout: /StopTime/ },
    'it finds a wrong field',
  )
})
