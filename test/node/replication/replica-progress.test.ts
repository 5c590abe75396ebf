import type { ReplicaState } from '#node/replication/replica-progress.js'
import { TokenSet } from '#node/replication/token-set.js'
import { test } from '#tap'
import { Peers } from './peers.ts'

test('a replica gets a permit only after its digest has matched, and until it misses a write', async (t) => {
  const { progress, ownership } = new Peers({ names: ['a', 'b'] }).node('a').parts
  const token = [...ownership.coordinated][0] as number
  const pull = () => progress.pageSent('b', TokenSet.of([token]), { isFirst: true, isLast: true })
  const compare = () => progress.comparisonBegan('b')
  const differ = () => progress.digestsDiffered(token, 'b')
  const match = () => progress.digestsMatched(token, 'b')
  const miss = () => progress.missedWrite(token, 'b')
  const steps: [what: string, events: (() => unknown)[], state: ReplicaState, isPermitted: boolean][] = [
    ['at first', [], 'behind', false],
    ['a write is missed after a pull', [pull, miss, compare, differ], 'behind', false],
    ['a write is missed during the next comparison', [pull, compare, miss, differ], 'behind', false],
    ['the last page was sent during this comparison', [compare, pull, differ], 'behind', false],
    ['all pages were sent before this comparison', [compare, differ], 'filled', false],
    ['the digests match', [match], 'in-sync', true],
    ['a pull for a passing difference is ending', [pull, differ], 'in-sync', true],
    ['the digests match after a missed write', [miss, match], 'in-sync', true],
    ['a hint is stored', [() => progress.setHasHints('b', true)], 'in-sync', false],
    ['the hint is delivered', [() => progress.setHasHints('b', false)], 'in-sync', true],
    ['the digests keep differing', [differ], 'differing', true],
    ['a write is missed', [miss], 'behind', false],
    ['the replica restarts', [match, () => progress.lost('b')], 'behind', false],
    ['the token is claimed again', [match, () => progress.claimed(token)], 'behind', false],
  ]
  for (const [what, events, state, isPermitted] of steps) {
    for (const happen of events) happen()
    const permitted = progress.permittedTokens('b')?.has(token) ?? false
    t.strictSame([progress.stateOf(token, 'b'), permitted], [state, isPermitted], what)
  }
  t.equal(progress.stateOf(token, 'a'), undefined, 'the coordinator is not a replica')
})

test('a former owner that has listed the keys of a ring token is no copy when it becomes a replica again', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'] })
  const { progress, ownership } = peers.node('a').parts
  const token = [...ownership.coordinated].find((each) => progress.stateOf(each, 'c') === undefined) as number
  progress.pageSent('c', TokenSet.of([token]), { isFirst: true, isLast: true })
  peers.ring(['a', 'c'])
  progress.comparisonBegan('c')
  progress.digestsDiffered(token, 'c')
  t.equal(progress.stateOf(token, 'c'), 'behind')
})
