import { AwakeClock } from '@ringhold/sdk/internal/membership'
import type { ProbeFailure } from '#node/membership/exchanges.js'
import { Fence } from '#node/membership/fence.js'
import { LocalHealth } from '#node/membership/local-health.js'
import { ProbeRound, type ProbeStep } from '#node/membership/probe.js'
import {
  defaultSettings,
  pushPullIntervalMs,
  retransmitLimit,
  settingsOf,
  spreadMs,
} from '#node/membership/settings.js'
import { Suspicion, suspicionMs } from '#node/membership/suspicion.js'
import { test } from '#tap'

test('the suspicion timeout shrinks with confirmations and grows with the fleet size', async (t) => {
  const rows: [accusers: number, members: number, ms: number][] = [
    [1, 2, 1_000], // No third node exists that could confirm the suspicion.
    [1, 3, 3_000],
    [2, 3, 1_000], // The only other node confirms the suspicion.
    [1, 5, 3_000],
    [2, 5, 2_000],
    [3, 5, 1_415],
    [4, 5, 1_000],
    [9, 5, 1_000],
    [0, 5, 3_000],
    [1, 10, 3_000],
    [1, 100, 6_000],
    [1, 1_000, 9_000],
    [4, 1_000, 1_000],
  ]
  for (const [accusers, members, ms] of rows) {
    t.equal(suspicionMs(defaultSettings, accusers, members), ms, `${accusers} accusers in a fleet of ${members}`)
  }
})

test('each accuser counts once, up to four accusers', async (t) => {
  const suspicion = new Suspicion(1, 0)
  t.same(
    ['a', 'a', 'b', 'c', 'd', 'e'].map((name) => suspicion.accuse(name)),
    [true, false, true, true, true, false],
  )
  t.same(suspicion.accusers, ['a', 'b', 'c', 'd'])
})

test('a probe round probes directly, then indirectly, and needs at least three failures for a result', async (t) => {
  type Move =
    | ['begin', ProbeFailure | undefined, relays?: number]
    | ['missed', ProbeFailure]
    | ['relayed', ProbeFailure | undefined]
  const rows: [name: string, moves: Move[], steps: ProbeStep[]][] = [
    [
      'a crash: direct probes and one indirect probe are refused',
      [
        ['begin', 'refused'],
        ['missed', 'refused'],
        ['missed', 'refused'],
        ['relayed', 'refused'],
        ['relayed', undefined],
      ],
      ['probe', 'probe-indirectly', 'wait', 'wait', 'dead'],
    ],
    [
      'only direct probes are refused, so the member is only a suspect',
      [
        ['begin', 'refused'],
        ['missed', 'refused'],
        ['missed', 'refused'],
        ['relayed', 'silent'],
        ['relayed', undefined],
      ],
      ['probe', 'probe-indirectly', 'wait', 'wait', 'suspect'],
    ],
    [
      'only one direct probe is refused',
      [
        ['begin', undefined],
        ['missed', 'refused'],
        ['missed', 'silent'],
        ['relayed', 'refused'],
        ['relayed', 'refused'],
      ],
      ['probe', 'probe-indirectly', 'wait', 'wait', 'suspect'],
    ],
    [
      'all probes time out',
      [
        ['begin', 'silent'],
        ['missed', 'silent'],
        ['relayed', 'silent'],
        ['relayed', 'silent'],
        ['missed', 'silent'],
      ],
      ['probe', 'probe-indirectly', 'wait', 'wait', 'suspect'],
    ],
    [
      'a fleet of two, after a hint: a third direct probe is needed',
      [
        ['begin', undefined, 0],
        ['missed', 'silent'],
        ['missed', 'silent'],
        ['missed', 'silent'],
      ],
      ['probe', 'probe-indirectly', 'probe', 'suspect'],
    ],
    [
      'indirect probes without a result do not count as failures',
      [
        ['begin', undefined],
        ['missed', 'silent'],
        ['relayed', undefined],
        ['relayed', undefined],
        ['missed', 'silent'],
        ['missed', 'silent'],
      ],
      ['probe', 'probe-indirectly', 'wait', 'wait', 'probe', 'suspect'],
    ],
  ]
  for (const [name, moves, expected] of rows) {
    const probeRound = new ProbeRound({ name: 'node-2', incarnation: 1 }, 3)
    let relays = 2
    const steps = moves.map((move) => {
      if (move[0] === 'begin') {
        relays = move[2] ?? relays
        return probeRound.begin(move[1])
      }
      const step = move[0] === 'missed' ? probeRound.missed(move[1]) : probeRound.indirectResult(move[1])
      if (step === 'probe-indirectly') probeRound.expectIndirect(relays)
      return step
    })
    t.same(steps, expected, name)
  }
})

test('the awake clock does not advance while the event loop is blocked', async (t) => {
  const clock = new AwakeClock(1_000, 200)
  const rows: [now: number, awake: number, late: number | undefined][] = [
    [1_100, 1_100, 0],
    [1_250, 1_250, 0], // A tick that is less than one interval late counts as on time.
    [1_300, 1_300, undefined], // The clock is read between two ticks.
    [9_250, 1_450, undefined], // A socket callback reads the clock before the late timer fires.
    [9_250, 1_450, 7_800],
    [9_350, 1_550, 0],
    [9_400, 1_600, undefined],
  ]
  for (const [now, awake, late] of rows) {
    t.equal(clock.at(now), awake, `${now} is ${awake}`)
    if (late !== undefined) t.equal(clock.tick(now), late, `the tick at ${now} is late by ${late}`)
  }
})

test('the fence closes when ticks stop, and opens on a reply to a request sent after resuming', async (t) => {
  const fence = new Fence(0, 2_500)
  fence.tick(100)
  t.notOk(fence.isClosed(2_600))
  t.ok(fence.isClosed(2_601), 'the fence is closed even before the pause is detected')
  t.notOk(fence.detectPause(2_600))
  t.ok(fence.detectPause(9_000), 'the pause is detected once')
  t.notOk(fence.detectPause(9_000))
  fence.tick(9_000)
  t.ok(fence.isClosed(9_050), 'a tick does not open the fence')
  fence.replied(90)
  t.ok(fence.isClosed(9_050), 'a reply to a request from before the pause does not open the fence')
  fence.replied(9_000)
  t.notOk(fence.isClosed(9_050))
})

test('the local health multiplier rises with each problem and falls with each round without one', async (t) => {
  const health = new LocalHealth(3)
  t.equal(health.multiplier, 1)
  for (let problems = 0; problems < 9; problems++) health.degrade()
  t.equal(health.multiplier, 4, 'bounded')
  health.round()
  t.equal(health.multiplier, 4, 'a round with a problem does not lower it')
  health.round()
  t.equal(health.multiplier, 3)
  for (let round = 0; round < 9; round++) health.round()
  t.equal(health.multiplier, 1)
})

test('the retransmit limit, the spread time and the push/pull interval grow logarithmically with the fleet', async (t) => {
  const rows: [members: number, budget: number, spread: number, pause: number][] = [
    [1, 3, 1_000, 30_000],
    [5, 9, 1_500, 30_000],
    [32, 18, 3_000, 30_000],
    [33, 18, 3_000, 60_000],
    [100, 21, 3_500, 90_000],
    [1_000, 30, 5_000, 180_000],
  ]
  for (const [members, budget, spread, pause] of rows) {
    t.equal(retransmitLimit(defaultSettings, members), budget, `retransmit limit for ${members} members`)
    t.equal(spreadMs(defaultSettings, members), spread, `spread time for ${members} members`)
    t.equal(pushPullIntervalMs(defaultSettings, members), pause, `push/pull interval for ${members} members`)
  }
})

test('settings are rejected if a node could be declared dead before its fence closes', async (t) => {
  t.throws(() => settingsOf({ fenceAfterMs: 3_000 }), TypeError)
  t.throws(() => settingsOf({ probeTimeoutMs: 500 }), TypeError)
  t.equal(settingsOf({ probeTimeoutMs: 2_000, fenceAfterMs: 4_500 }).fenceAfterMs, 4_500)
})
