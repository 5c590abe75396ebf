/** Tests the pub/sub adapters beside those of version 0.4.0. adapters.packages.ts does so for the previous version. */
import { join } from 'node:path'
import { test } from 'tap'
import { releasedBuild, releases } from '../long/released-build.ts'
import { FreshFolder } from './fresh-folder.ts'

test('the adapters share their channels with those of 0.4.0, which ignore messages in several parts', async (t) => {
  const variables = { RELEASED_SDK: join(await releasedBuild(releases.withPubSub), 'sdk/dist'), IGNORES_PARTS: '1' }
  const folder = await FreshFolder.with(t, 'adapters')
  t.match(await folder.run('vitest run pubsub.test.js --testNamePattern=released', variables), /Tests.* 1 passed/)
})
