/** Tests the pub/sub adapters beside those of older versions. adapters.long.ts does so for the previous one. */
import { join } from 'node:path'
import t, { test } from '#tap'
import { releasedBuild, releases } from '../long/released-build.ts'
import { FreshFolder } from './fresh-folder.ts'

const folder = await FreshFolder.with(t, 'adapters')

test('the adapters share their channels with those of 0.4.0, which ignore messages in several parts', async (t) => {
  const variables = { RELEASED_SDK: join(await releasedBuild(releases.withPubSub), 'sdk/dist'), IGNORES_PARTS: '1' }
  t.match(await folder.run('vitest run pubsub.test.js --testNamePattern=released', variables), /Tests.* 1 passed/)
})

test('the adapters share their channels with those of 0.5.0', async (t) => {
  const variables = { RELEASED_SDK: join(await releasedBuild(releases.withLocks), 'sdk/dist') }
  t.match(await folder.run('vitest run pubsub.test.js --testNamePattern=released', variables), /Tests.* 1 passed/)
})
