import { defaultSettings } from '#node/membership/settings.js'
import { test } from '#tap'
import { SimFleet, type SimProcess, urlOf } from './fleet.ts'
import { describe, five, runningFleet, underSeeds } from './scenario.ts'

function stopOf(process: SimProcess): { code: string; message: string } | undefined {
  for (const { effect } of process.recordedEffects) if (effect.type === 'stop') return effect.error
  return undefined
}

test('five nodes form one fleet, whatever their start order and timing, if their seeds connect them', async (t) => {
  const times: number[] = []
  underSeeds(t, 25, (seed, say) => {
    const fleet = new SimFleet({ seed })
    const order = [...five].sort(() => fleet.random() - 0.5)
    const spreadMs = [0, 50, 2_000][seed % 3] ?? 0
    // Each node's seeds are the first two nodes, its predecessor in a circle, or all five nodes, depending on the run.
    const seedsOf = (name: string): string[] => {
      if (seed % 4 === 0) return five.slice(0, 2).map(urlOf)
      if (seed % 4 === 1) return [urlOf(five[(five.indexOf(name as 'node-1') + 4) % 5] ?? '')]
      return five.map(urlOf)
    }
    let lastStart = 0
    for (const name of order) {
      lastStart = Math.max(lastStart, fleet.now)
      fleet.schedule.after(fleet.random() * spreadMs, () => fleet.start(name, { seeds: seedsOf(name) }))
    }
    const ms = fleet.msUntil(() => fleet.processes.length === 5 && fleet.agreed(five), 15_000)
    times.push((ms ?? 15_000) - spreadMs)
    if (ms === undefined) t.fail(say('one fleet'), { views: describe(fleet.processes) })
    fleet.run(5_000)
    if (!fleet.agreed(five) || fleet.falsePositives.length)
      t.fail(say('the fleet stays converged'), { wrong: fleet.falsePositives })
    const joins = fleet.processes.map((process) => process.happened('joined').length)
    if (joins.some((count) => count !== 1)) t.fail(say('each joins once'))
  })
  t.pass(`slowest: ${Math.round(Math.max(...times))} ms after the last start`)
})

test('a sixth node joins within 1 s through any single seed, even if its other seeds are down', async (t) => {
  const times: number[] = []
  underSeeds(t, 10, (seed, say) => {
    const fleet = runningFleet(five, { seed })
    fleet.start('node-6', { seeds: [urlOf('absent'), urlOf('node-6'), urlOf(five[seed % 5] ?? 'node-1')] })
    const ms = fleet.msUntil(() => fleet.agreed([...five, 'node-6']), 10_000) ?? 10_000
    times.push(ms)
    if (ms > 1_000) t.fail(say(`alive for all after ${ms} ms`), { views: describe(fleet.up) })
  })
  t.pass(`slowest of ${times.length}: ${Math.round(Math.max(...times))} ms`)
})

test('separately started fleets merge as soon as a node can reach a seed in the other fleet', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    const fleet = new SimFleet({ seed })
    fleet.start('node-1')
    fleet.start('node-2', { seeds: [urlOf('node-1')] })
    fleet.start('node-4')
    // The partition makes node-3 join node-4 first. It can reach node-1 only after the partition heals.
    fleet.cut(['node-1', 'node-2'], ['node-3', 'node-4'])
    fleet.start('node-3', { seeds: ['node-4', 'node-1'].map(urlOf) })
    fleet.run(20_000)
    fleet.heal()
    const ms = fleet.msUntil(() => fleet.agreed(['node-1', 'node-2', 'node-3', 'node-4']), 15_000)
    if (ms === undefined) t.fail(say('one fleet'), { views: describe(fleet.processes) })
  })
  t.pass()
})

test('nodes that join simultaneously do not form a separate fleet next to the running one', async (t) => {
  underSeeds(t, 25, (seed, say) => {
    const fleet = runningFleet(['node-1'], { seed })
    let joining = five.slice(1).map((name) => fleet.start(name, { seeds: five.map(urlOf) }))
    while (joining.length > 0) {
      const joined = () => joining.filter(({ membership }) => membership.self.status === 'alive')
      if (fleet.msUntil(() => joined().length > 0, 5_000) === undefined) return t.fail(say('all join'))
      if (joined().some((node) => node.status('node-1') !== 'alive'))
        t.fail(say('each node knows the running member when it joins'))
      joining = joining.filter(({ membership }) => membership.self.status === 'joining')
    }
  })
  t.pass()
})

test('nodes that join simultaneously form a fleet even if one seed does not respond', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    const fleet = new SimFleet({ seed })
    fleet.start('node-5').loseHost()
    const names = five.slice(0, 4)
    for (const name of names) fleet.start(name, { seeds: five.map(urlOf) })
    const ms = fleet.msUntil(() => fleet.agreed(names), 15_000)
    if (ms === undefined || ms > 3_000) t.fail(say(`one fleet after ${ms} ms`), { views: describe(fleet.up) })
  })
  t.pass()
})

test('a node without seeds can skip its wait, and one with only itself as a seed first waits to be found', async (t) => {
  const fleet = new SimFleet({ seed: 1 })
  const alone = fleet.start('node-1', { joinTimeoutMs: 0 })
  t.equal(alone.membership.readiness(0), 'yes')
  const self = fleet.start('node-2', { seeds: [urlOf('node-2')] })
  t.equal(self.membership.readiness(0), 'joining')
  const alias = fleet.create('node-3', { seeds: ['http://localhost:7101'] })
  fleet.byUrl.set('http://localhost:7101', alias)
  alias.perform(alias.membership.start(fleet.now))
  alias.tickLater(10)
  t.equal(alias.membership.readiness(0), 'joining')
  fleet.run(defaultSettings.aloneAfterMs + 100)
  t.equal(
    alias.membership.readiness(fleet.now),
    'yes',
    'a seed that is an alias of its own address is not treated as a peer',
  )
  t.equal(alias.membership.view.size, 1)
  t.equal(self.readiness, 'yes')
})

test('a node whose seeds do not respond starts alone, warns periodically and keeps retrying them', async (t) => {
  const fleet = new SimFleet({ seed: 1 })
  const refused = fleet.start('node-1', { seeds: ['http://a:1', urlOf('node-2')] })
  fleet.start('node-8').loseHost()
  const silent = fleet.start('node-3', { seeds: [urlOf('node-8')] })
  fleet.run(14_900)
  t.equal(
    refused.membership.readiness(fleet.now),
    'joining',
    'the node waits for the join timeout, since a seed may still start',
  )
  fleet.run(300)
  for (const process of [refused, silent]) t.equal(process.membership.readiness(fleet.now), 'yes')
  fleet.run(120_000)
  t.match(refused.logged('warn'), Array(3).fill({ code: 'RINGHOLD_SEEDS_UNREACHABLE', seeds: ['http://a:1'] }))
  fleet.start('node-2')
  const ms = fleet.msUntil(() => fleet.agreed(['node-1', 'node-2'], [refused, fleet.process('node-2')]), 10_000)
  t.ok(ms !== undefined && ms < 5_000, `one fleet after ${ms} ms`)
  fleet.run(120_000)
  t.equal(refused.logged('warn').length, 3)
})

test('a node that its peers cannot reach says so once a minute, and its peers do not', async (t) => {
  const fleet = runningFleet(['node-1', 'node-2', 'node-3'], { seed: 1 })
  const hidden = fleet.start('node-4', { seeds: [urlOf('node-1')] })
  const warnings = (process: SimProcess) => process.logged('warn').filter((fields) => 'url' in fields)
  // Requests to this URL now lead nowhere, while the node's own requests still get replies.
  fleet.balancers.set(hidden.url, ['http://nowhere:1'])
  fleet.run(9_000)
  t.strictSame(warnings(hidden), [])
  fleet.run(62_000)
  t.strictSame(fleet.processes.flatMap(warnings), [{ url: hidden.url }, { url: hidden.url }])
  fleet.balancers.clear()
  fleet.run(120_000)
  t.equal(fleet.processes.flatMap(warnings).length, 2)
})

test('a joining node stops if its seed belongs to another fleet, and neither member list changes', async (t) => {
  for (const other of [{ fleet: 'other' }, { copies: 3 }]) {
    const fleet = runningFleet(['node-1', 'node-2'], { seed: 1 })
    const outsider = fleet.start('node-3', { ...other, seeds: [urlOf('node-1')] })
    fleet.run(500)
    t.match(stopOf(outsider), { code: 'RINGHOLD_WRONG_FLEET', message: /fleet sim/i }, JSON.stringify(other))
    t.equal(outsider.membership.view.size, 1)
    t.equal(fleet.process('node-1').membership.view.size, 2)
  }
})

test('a member is declared dead if a process of another fleet replies at its address', async (t) => {
  const fleet = runningFleet(five, { seed: 1 })
  fleet.process('node-2').kill()
  fleet.start('node-9', { fleet: 'other', url: urlOf('node-2') })
  const seen = (): boolean => fleet.process('node-1').status('node-2') === 'dead'
  t.ok((fleet.msUntil(seen, 2_500) ?? Number.POSITIVE_INFINITY) <= 2_500)
  t.equal(fleet.process('node-1').membership.view.has('node-9'), false)
})

test('if two processes have the same name, exactly one stops and the fleet keeps the other', async (t) => {
  underSeeds(t, 25, (seed, say) => {
    const fleet = new SimFleet({ seed })
    const others = five.slice(1)
    for (const name of others) fleet.start(name, { seeds: others.map(urlOf) })
    fleet.run(2_000)
    const seeds = (): string[] => [urlOf(others[Math.floor(fleet.random() * 4)] ?? 'node-2')]
    const first = fleet.start('node-1', { seeds: seeds() })
    // The second process starts immediately, shortly afterwards or much later, depending on the run.
    fleet.run([0, 5, 400, 10_000][seed % 4] ?? 0)
    const second = fleet.start('node-1', { seeds: seeds(), url: 'http://elsewhere:7101' })
    const stopped = (): SimProcess[] => [first, second].filter((process) => stopOf(process))
    if (fleet.msUntil(() => stopped().length > 0, 15_000) === undefined) {
      t.fail(say('one stops'), { views: describe(fleet.processes) })
    }
    fleet.run(10_000)
    if (stopped().length !== 1) t.fail(say('only one stops'))
    if (stopOf(stopped()[0] ?? first)?.code !== 'RINGHOLD_NAME_TAKEN') t.fail(say('with the right code'))
    if (seed % 4 >= 2 && stopped()[0] !== second) t.fail(say('the process that was already running keeps the name'))
    if (!fleet.agreed(five)) t.fail(say('the other is alive for all'), { views: describe(fleet.processes) })
  })
  t.pass()
})

test('if two processes with the same name meet after a partition, exactly one stops', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    const fleet = runningFleet(five, { seed })
    fleet.cut(['node-1', 'node-2'], five.slice(2))
    fleet.run(15_000)
    const second = fleet.start('node-1', { seeds: [urlOf('node-3')], url: 'http://elsewhere:7101' })
    const first = fleet.processes[0] as SimProcess
    fleet.cuts.add(`${first.url}>${second.url}`).add(`${second.url}>${first.url}`)
    const neighbour = urlOf('node-2')
    fleet.cuts.add(`${neighbour}>${second.url}`).add(`${second.url}>${neighbour}`)
    fleet.run(15_000)
    if (second.membership.readiness(fleet.now) !== 'yes')
      t.fail(say('the second one joined'), { views: describe(fleet.up) })
    fleet.heal()
    fleet.run(30_000)
    const stops = [first, second].filter((process) => stopOf(process))
    if (stops.length !== 1) t.fail(say(`${stops.length} stopped`), { views: describe(fleet.processes) })
    if (!fleet.agreed(five)) t.fail(say('the other is alive for all'), { views: describe(fleet.up) })
  })
  t.pass()
})

test('a container that restarts at a new address takes over its previous name', async (t) => {
  underSeeds(t, 8, (seed, say) => {
    const fleet = runningFleet(five, { seed })
    const old = fleet.process('node-2')
    if (seed % 2) old.kill()
    else old.loseHost()
    fleet.run(seed % 3 ? 100 : 8_000)
    const moved = fleet.start('node-2', { seeds: five.slice(2).map(urlOf), url: 'http://moved:7101' })
    const isKnown = (process: SimProcess): boolean => process.membership.view.get('node-2')?.urls.peer === moved.url
    const ms = fleet.msUntil(() => fleet.agreed(five) && fleet.up.every(isKnown), 5_000)
    if (ms === undefined) t.fail(say('alive for all'), { views: describe(fleet.processes) })
    fleet.run(15_000)
    if (!fleet.agreed(five) || !fleet.up.every(isKnown))
      t.fail(say('the fleet stays converged'), { views: describe(fleet.processes) })
  })
  t.pass()
})

test('a dead member that was removed after rememberMs is not reintroduced by other nodes', async (t) => {
  const fleet = runningFleet(five, { seed: 1, settings: { rememberMs: 60_000 } })
  fleet.process('node-2').kill()
  fleet.run(30_000)
  t.equal(fleet.process('node-1').status('node-2'), 'dead')
  fleet.start('node-6', { seeds: [urlOf('node-1')] })
  fleet.run(1_000)
  t.equal(fleet.process('node-6').status('node-2'), 'dead', 'a new node learns of dead members')
  fleet.run(60_000)
  for (const process of fleet.up) t.equal(process.status('node-2'), undefined, `${process.name} has forgotten`)
  fleet.run(120_000)
  for (const process of fleet.up) t.equal(process.status('node-2'), undefined, `${process.name} has forgotten for good`)
})
