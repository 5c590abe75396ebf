import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Client } from '#chaos/operation.ts'
import type { Scenario } from '#chaos/scenario.ts'
import { scenarios, subjects } from '#chaos/scenarios/index.ts'
import { Stage } from '#chaos/stage.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'

function chaos(env: NodeJS.ProcessEnv, ...words: string[]) {
  const main = fileURLToPath(new URL('../../chaos/main.ts', import.meta.url))
  return spawnSync(process.execPath, [main, ...words], { env, encoding: 'utf8' })
}

test('every scenario is listed once', async (t) => {
  const defined: string[] = []
  for (const file of readdirSync(new URL('../../chaos/scenarios', import.meta.url))) {
    const exported: Partial<Scenario>[] = Object.values(await import(`#chaos/scenarios/${file}`))
    for (const { name, play } of exported) if (name !== undefined && play !== undefined) defined.push(name)
  }
  t.ok(defined.includes('overload'), 'the scenarios are found')
  t.strictSame(scenarios.map(({ name }) => name).sort(), defined.sort(), 'list them in chaos/scenarios/index.ts')
})

test('the scenarios of each subject run in exactly one long test', async (t) => {
  const folder = new URL('../long/faults/', import.meta.url)
  const played = readdirSync(folder).flatMap(
    (file) => readFileSync(new URL(file, folder), 'utf8').match(/(?<=^testScenarios\(\.\.\.subjects\.)\w+/gm) ?? [],
  )
  t.strictSame(played.sort(), Object.keys(subjects).sort())
})

test('a scenario fails if it cannot create its virtual network', async (t) => {
  const { status, stdout } = chaos({ PATH: t.testdir(), SEED: '7' }, '--only=split', '--short')
  t.equal(status, 1)
  t.match(JSON.parse(stdout), { seed: 7, checks: [{ isKept: false, seen: /requires root, ip and iptables/ }] })
})

test('a bad seed gets an explanation', async (t) => {
  t.match(chaos({}, '--seed=x'), { status: 2, stderr: /seed must be an integer.*"x"/ })
})

test('the seed decides the calls of a load', async (t) => {
  const callsOf = async (seed: number): Promise<string[]> => {
    const calls: string[] = []
    const recorder = (kind: string) => async (key: string) => calls.push(`${kind} ${key}`)
    const client = { get: recorder('get'), set: recorder('set') } as unknown as Client
    const stage = new Stage({ isLong: false, seed, log: () => {} })
    stage.load({ clients: [client], keys: [...'abcdefgh'], perSecond: 10_000 })
    await until(() => calls.length >= 50, 'the load has made its calls').finally(() => stage.end())
    return calls.slice(0, 50)
  }
  t.strictSame(await callsOf(1), await callsOf(1))
  t.strictNotSame(await callsOf(1), await callsOf(2))
})
