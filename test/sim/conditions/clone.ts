/** Starts a second process with the name of a running node. */
import { type SimProcess, urlOf } from '../fleet.ts'
import type { ConditionsRun } from './run.ts'

export const cloneKinds = [
  'joins at once',
  'starts alone',
  'starts alone before the fleet',
  'starts alone and accepts no connections',
  'starts alone and cannot reach the original',
  'has a peer of its own',
  'meets a single node',
  'advertises the same address',
] as const

export function clonedNode(run: ConditionsRun, kind = run.pick(cloneKinds)): void {
  const { fleet } = run
  const url = urlOf('clone')
  const size = kind === 'meets a single node' ? 1 : run.pick([2, 3, 5])
  const hasSameAddress = kind === 'advertises the same address'
  const isLate = kind !== 'joins at once' && !(hasSameAddress && run.pick([true, false]))
  const seedHosts =
    kind === 'starts alone and cannot reach the original' ? [`node-${size}`] : [run.pick(['node-1', `node-${size}`])]
  fleet.names.set('seed', isLate ? [] : hasSameAddress ? ['node-2'] : seedHosts)
  const start = () =>
    fleet.start('node-1', { url, seeds: [urlOf('seed')], advertises: hasSameAddress ? urlOf('node-1') : url })
  const early = kind === 'starts alone before the fleet' ? start() : undefined
  fleet.run(1_000)
  const healthy = run.healthyFleet(size)
  const original = healthy[0] as SimProcess
  const ringChanges = run.watchRings(healthy)
  const clone = early ?? start()
  if (kind === 'has a peer of its own') fleet.start('other', { seeds: [url] })
  if (kind === 'starts alone and accepts no connections') fleet.routes.set(url, run.pick(['silent', 'refused']))
  if (kind === 'starts alone and cannot reach the original') fleet.cut(['clone'], ['node-1'])
  fleet.run(fleet.draw([4_000, 8_000]))
  fleet.names.set('seed', seedHosts)

  run.within(15_000, () => clone.condition === 'down' || original.condition === 'down', 'one process exits')
  fleet.run(10_000)
  run.require(original.condition === 'up', 'the established process keeps running')
  const isKept = ({ membership: { view } }: SimProcess) =>
    view.get('node-1')?.instance === original.instance && view.get('node-1')?.status === 'alive'
  run.require(healthy.every(isKept), 'the fleet keeps the established process')
  if (kind !== 'has a peer of its own' && !hasSameAddress) run.require(ringChanges() === 0, 'the ring does not change')
}
