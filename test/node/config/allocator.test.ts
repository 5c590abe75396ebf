import { readFileSync } from 'node:fs'
import { allocatorEnv } from '#node/config/allocator.js'
import { test } from '#tap'

test('the image, the unit and the manual use the allocator settings with which the soak test checks the memory bound', async (t) => {
  const settings = Object.entries(allocatorEnv).map((pair) => pair.join('='))
  for (const file of ['Dockerfile', 'deploy/systemd/ringhold@.service', 'docs/configuration.md'])
    t.ok(readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8').includes(settings.join(' ')), file)
})
