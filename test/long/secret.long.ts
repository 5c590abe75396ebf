/** A running fleet gets a secret, and another one, while an application uses it. */
import { mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { test } from 'tap'
import { until } from '#support/until.js'
import { Application } from '../fleet/application.ts'
import { RollingFleet } from '../fleet/rolling-fleet.ts'
import { asker } from '../node/peers/gossip-peer.ts'
import { keyringOf } from '../node/peers/peer-listener.ts'

const [first, second] = ['the-first-secret-of-the-fleet', 'the-second-secret-of-the-fleet']
const entries = Array.from({ length: 500 }, (_, at) => [`key-${at}`, { at }] as const)
/** Cores are shared: it is not in question how soon an answer comes. */
const timeoutMs = 30_000

test('a fleet gets a secret in three rounds, and another one without a restart: nothing is lost, nothing fails', async (t) => {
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

  for (const env of [{ RINGHOLD_INSECURE: '1', RINGHOLD_SECRET_FILE: file }, { RINGHOLD_SECRET_FILE: file }]) {
    for (const at of fleet.urls.keys()) await fleet.replace(at, { env })
  }
  const isHeard = async (...secrets: string[]) => {
    const { ask } = asker(t, { keyring: keyringOf(secrets) })
    return (await ask(fleet.peerUrls[0] as string)) !== 'failed'
  }
  t.strictSame([await isHeard(), await isHeard(first)], [false, true], 'who has no secret is refused')

  for (const [round, secrets] of [[second, first], [second]].entries()) {
    await write(...secrets)
    const haveRead = () => fleet.nodes.every(({ stdout }) => stdout.split('RINGHOLD_SECRET_FILE').length === round + 2)
    await until(haveRead, 'all nodes have read the file again')
    await fleet.whole()
  }
  t.strictSame([await isHeard(first), await isHeard(second)], [false, true], 'and who has only the old one')

  await application.stop()
  t.strictSame(application.faults, [], `${application.calls} calls`)
  const read = await cache.getMany(entries.map(([key]) => key))
  t.strictSame(
    read,
    entries.map(([, value]) => value),
  )
})
