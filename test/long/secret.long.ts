/** Adds a shared secret to a running fleet and then rotates it, while an application uses the fleet. */
import { mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { openTokensFile } from '#support/open-tokens.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { Application } from '../end-to-end/application.ts'
import { RollingFleet } from '../end-to-end/rolling-fleet.ts'
import { requester } from '../node/peers/gossip-peer.ts'
import { keyringOf } from '../node/peers/peer-listener.ts'

const [first, second] = ['the-first-secret-of-the-fleet', 'the-second-secret-of-the-fleet']
const entries = Array.from({ length: 500 }, (_, at) => [`key-${at}`, { at }] as const)
/** The test does not measure latency, and cores may be shared. */
const timeoutMs = 30_000

test('a fleet adopts a secret in three rounds and rotates it without a restart, with no lost data or failed calls', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'ringhold-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const file = join(folder, 'secret')
  const write = async (...secrets: string[]) => {
    await writeFile(`${file}.new`, secrets.join('\n'))
    await rename(`${file}.new`, file)
  }
  await write(first)

  const fleet = await RollingFleet.start(t, { env: { RINGHOLD_INSECURE: '1' } })
  await fleet.whole()
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs, connectTimeoutMs: timeoutMs })
  await cache.setMany(entries)
  const application = new Application(cache, 'application', entries)

  const files = { RINGHOLD_SECRET_FILE: file, RINGHOLD_TOKENS: openTokensFile }
  for (const env of [{ RINGHOLD_INSECURE: '1', ...files }, files]) {
    for (const at of fleet.urls.keys()) await fleet.replace(at, { env })
  }
  const isAuthenticated = async (...secrets: string[]) => {
    const { ask } = requester(t, { keyring: keyringOf(secrets) })
    return (await ask(fleet.peerUrls[0] as string)) !== 'failed'
  }
  t.strictSame(
    [await isAuthenticated(), await isAuthenticated(first)],
    [false, true],
    'a peer without a secret is rejected',
  )

  for (const [round, secrets] of [[second, first], [second]].entries()) {
    await write(...secrets)
    const haveRead = () => fleet.nodes.every(({ stdout }) => stdout.split('RINGHOLD_SECRET_FILE').length === round + 2)
    await until(haveRead, 'all nodes have reloaded the secret file')
    await fleet.whole()
  }
  t.strictSame(
    [await isAuthenticated(first), await isAuthenticated(second)],
    [false, true],
    'a peer with only the old secret is rejected',
  )

  await application.stop()
  t.strictSame(application.faults, [], `${application.calls} calls`)
  const read = await cache.getMany(entries.map(([key]) => key))
  t.strictSame(
    read,
    entries.map(([, value]) => value),
  )
})
