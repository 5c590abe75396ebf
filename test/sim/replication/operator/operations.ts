/** The operator's tasks and mistakes. Each must keep the entries, stop before it costs any, or be warned of. */
import { type RingholdError, selfChecks } from '@ringhold/sdk/internal/protocol'
import { lostAfterMs } from '#node/membership/seeds.js'
import { urlOf } from '../sim-node.ts'
import { Operator } from './operator.ts'

/** Starts with a healthy fleet of at least three nodes, and leaves one behind. */
export type Operation = (operator: Operator) => void

export const operations = {
  'a rolling restart': (operator) => void operator.rollOut(),

  'scaling up and down': (operator) => {
    const added = [operator.newName(), operator.newName()]
    for (const name of added) operator.start(name)
    for (const _ of added) {
      operator.awaitHealth()
      operator.stop(operator.pick(operator.names))
    }
  },

  'the replacement of a crashed machine': (operator) => {
    operator.world.named(operator.pick(operator.names))?.end(operator.pick(['down', 'silent']))
    operator.seeds = operator.names
    operator.wait(operator.pick([0, 15_000]))
    operator.start(operator.newName())
  },

  'a move to other machines': (operator) => {
    for (const old of operator.names) {
      operator.seeds = operator.names
      operator.start(operator.newName())
      operator.awaitHealth()
      operator.stop(old)
    }
  },

  'the removal of the only seed': (operator) => {
    const seed = operator.pick(operator.names)
    operator.seeds = [seed]
    operator.rollOut()
    operator.awaitHealth()
    operator.stop(seed)
    requireSeedWarning(operator)
    operator.seeds = operator.names
    operator.start(operator.newName())
  },

  'the rollout of a wrong seed list': (operator) => {
    const name = operator.pick(operator.names)
    operator.rollOut(() => ({ seeds: [urlOf('typo')] }), [name])
    requireSeedWarning(operator, [name])
    operator.seeds = operator.names
    operator.rollOut(undefined, [name])
  },

  'the rollout of a wrong peer port': (operator) => rollOutPeerUrl(operator, (name) => `http://${name}:7102`),

  'the rollout of an address that does not respond': (operator) => {
    const unplugged = operator.newName()
    operator.start(unplugged, { seeds: [] })
    operator.world.named(unplugged)?.end('silent')
    rollOutPeerUrl(operator, () => urlOf(unplugged))
  },

  'adding nodes whose addresses work only after readiness': (operator) => {
    const added = [operator.newName(), operator.newName(), operator.newName()]
    for (const name of added) {
      operator.world.publishedWhenReady.add(name)
      operator.start(name)
    }
    for (const name of added) {
      operator.awaitHealth()
      operator.stop(name)
    }
  },

  'adding two nodes that cannot reach each other': newcomersApart,

  'the return of machines that were cut off for twelve minutes': returnAfterPartition,
} satisfies Record<string, Operation>

/** Starts a fleet, and performs the given operations or three drawn ones. It ends at the first broken rule. */
export function operate(seed: number, given?: readonly Operation[]): Operator {
  const operator = new Operator(seed)
  const onFailure = ({ message }: RingholdError) => operator.require(false, message)
  selfChecks.listeners.add(onFailure)
  try {
    operator.seeds = Array.from({ length: given ? 3 : operator.pick([3, 4, 5]) }, () => operator.newName())
    for (const name of operator.seeds) operator.start(name)
    operator.awaitHealth()
    operator.storeEntries()
    for (const operation of given ?? [1, 2, 3].map(() => operator.pick(Object.values(operations)))) {
      operator.seeds = operator.names.slice(0, operator.pick([2, 5]))
      operator.deleteSome()
      operation(operator)
      if (operator.breaches.length > 0) break
      operator.awaitHealth()
      operator.checkEntries()
    }
  } finally {
    selfChecks.listeners.delete(onFailure)
  }
  return operator
}

function requireSeedWarning(operator: Operator, names = operator.names): void {
  const warns = (name: string) => operator.world.named(name)?.membership.lostSeeds.length !== 0
  operator.require(
    operator.until(() => names.every(warns), lostAfterMs + 5_000),
    'the nodes warn of their seeds',
  )
}

/** Rolls out a wrong peer URL, and then corrects it on the nodes that have got it. */
function rollOutPeerUrl(operator: Operator, peerUrlOf: (name: string) => string): void {
  const restarted = operator.rollOut((name) => ({ peerUrl: peerUrlOf(name) }))
  operator.require(restarted.length <= 2, 'the rollout stops at its second node')
  operator.checkEntries(operator.names.find((name) => !restarted.includes(name)))
  operator.rollOut(undefined, operator.pick([restarted, restarted.toReversed()]))
}

/** Cuts a machine off, and adds nodes to one side or to both. The newest nodes of the two sides then meet first. */
function returnAfterPartition(operator: Operator): void {
  const few = [operator.pick(operator.names)]
  const many = operator.names.filter((name) => !few.includes(name))
  for (const name of few) setLinks(operator, 'cut', name, many)
  for (const side of operator.pick([[many], [many, few]])) {
    operator.awaitHealth(side)
    const name = operator.newName()
    setLinks(operator, 'cut', name, side === few ? many : few)
    operator.start(name, { seeds: operator.names.map(urlOf) })
    side.unshift(name)
    operator.awaitHealth(side)
  }
  operator.deleteSome(many[0])
  operator.wait(12 * 60_000)
  setLinks(operator, 'heal', few[0] as string, many.slice(0, 1))
  operator.until(() => operator.world.named(few[0] as string)?.member(many[0] as string) !== undefined)
  for (const name of few) setLinks(operator, 'heal', name, many)
  operator.wait(20_000)
}

function newcomersApart(operator: Operator): void {
  const [member, first, second] = [operator.pick(operator.names), operator.newName(), operator.newName()]
  setLinks(operator, 'cut', first, [second])
  for (const name of operator.pick([
    [first, second],
    [second, first],
  ])) {
    operator.start(name)
    operator.wait(operator.pick([0, 0, 10, 30]))
  }
  for (let check = 0; check < 10; check++) {
    operator.checkEntries(member)
    operator.wait(2_000)
  }
  setLinks(operator, 'heal', first, [second])
}

function setLinks({ world }: Operator, action: 'cut' | 'heal', name: string, others: readonly string[]): void {
  for (const other of others) {
    world.network[action](name, other)
    world.network[action](other, name)
  }
}
