/** Deploys a fleet on the model that its argument names, redeploys and shrinks it under load, and prints a report. */
import { setTimeout as pause } from 'node:timers/promises'
import { Ringhold } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { statusWithoutSecret } from '../node/peers/without-secret.ts'
import { Ecs } from './ecs.ts'
import { Fly } from './fly.ts'
import { cli } from './machines.ts'
import type { Platform } from './platform.ts'

export interface LifeCycleReport {
  readonly calls: number
  /** The first calls that failed or returned a wrong value. */
  readonly failures: readonly string[]
  readonly lostEntries: number
  readonly routing: string
  /** The status of a read without an access token. */
  readonly anonymousStatus: number
  /** The status of a peer's handshake without the secret. */
  readonly peerStatus: number | undefined
  /** The exit code or signal of each node that has ended. */
  readonly endings: readonly (number | string)[]
}

const failuresMax = 20
const loops = 8
const loopPauseMs = 10

const platform: Platform = process.argv[2] === 'ecs' ? new Ecs() : new Fly()
const tokens = await platform.deploy()
const operate = (words: string) => cli(words, { RINGHOLD_NODES: platform.url, RINGHOLD_TOKEN: tokens.operator })
const untilSettled = (nodes: number) => operate(`wait ${nodes} --timeout 2m`).then(() => operate('doctor'))
await untilSettled(3)
const { status: anonymousStatus } = await fetch(`${platform.url}/v1/caches/default/keys/a`)
const peerStatus = await statusWithoutSecret(platform.url.replace(':7001', ':7101'))

const keys = Array.from({ length: 5_000 }, (_, at) => `entry:${at}`)
const valueFor = (key: string) => key.padEnd(500, '.')
const connect = (options = {}) => Ringhold.connect({ nodes: platform.url, token: tokens.app, ...options })
const filler = await connect({ timeoutMs: patienceMs })
await filler.setMany(keys.map((key) => [key, valueFor(key)]))
await filler.close()

const [writer, reader] = [await connect(), await connect()]
const failures: string[] = []
let calls = 0
let isLoading = true
const load = Array.from({ length: loops }, (_, loop) => keepCalling(loop))
await platform.redeploy()
await untilSettled(3)
await platform.removeOne()
await untilSettled(2)
isLoading = false
await Promise.all(load)

const values = await (await connect({ timeoutMs: patienceMs })).getMany(keys)
const report: LifeCycleReport = {
  calls,
  failures: failures.slice(0, failuresMax),
  lostEntries: keys.filter((key, at) => values[at] !== valueFor(key)).length,
  routing: reader.stats().routing,
  anonymousStatus,
  peerStatus,
  endings: platform.bridge.machines.flatMap(({ endings }) => endings),
}
process.stdout.write(JSON.stringify(report), () => process.exit(0))

/** Reads the stored entries, and writes values that the other client reads back, with the SDK's default timeout. */
async function keepCalling(loop: number): Promise<void> {
  const expect = async (key: string, value: string) => {
    const found = await reader.get(key)
    if (found !== value) failures.push(`${key} has the value ${found}`)
  }
  for (let round = 0; isLoading; round++) {
    const stored = keys[(round * loops + loop) % keys.length] as string
    const written = `written:${loop}:${round % 50}`
    try {
      await expect(stored, valueFor(stored))
      await writer.set(written, `round ${round}`)
      await expect(written, `round ${round}`)
      calls += 3
    } catch (error) {
      failures.push(String(error))
    }
    await pause(loopPauseMs)
  }
}
