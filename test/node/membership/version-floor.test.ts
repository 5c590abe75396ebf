import { Membership, type MembershipEffect } from '#node/membership/membership.js'
import { versionMismatch } from '#node/membership/version-floor.js'
import { test } from '#tap'
import { seededRandom } from '../../sim/random.ts'
import { gossipFrom, memberOf } from './members.ts'

const self = memberOf('self')
const old = memberOf('old')
const advice = /1\.2\.3 cannot share a fleet with .*Upgrade the older nodes to 0\.13\.0 first.* restore the file/

function nodeWith(...seeds: string[]): Membership {
  return new Membership({ self, fleet: { name: 'test', copies: 2 }, version: '1.2.3', seeds, random: seededRandom(1) })
}

/** Answers the request among the effects like an old node, which accepts every version. Returns the next effects. */
function answerAsOld(node: Membership, effects: MembershipEffect[], from = old): MembershipEffect[] {
  const id = effects.find((effect) => effect.type === 'exchange')?.id ?? 0
  return node.completeExchange(id, { type: 'reply', message: gossipFrom(from, { version: '0.12.0' }) }, 20)
}

function stopOf(effects: MembershipEffect[]): Error | undefined {
  return effects.find((effect) => effect.type === 'stop')?.error
}

test('versions are compared as numbers, and only by their major and minor parts', async (t) => {
  for (const version of ['0.13.0', '0.13.7', '0.14.0-rc.1', '0.100.0', '1.0.0', '1.0.0+build.5', '10.2.0'])
    t.equal(versionMismatch('1.2.3', version), undefined, version)
  for (const version of ['0.12.0', '0.12.99', '0.12.0-rc.11', '0.9.0', '0.2.0', undefined])
    t.match(versionMismatch('1.2.3', version), advice, String(version))
  t.match(versionMismatch('1.2.3', '0.9.0'), /with version 0\.9\.0\./)
})

test('a request of an old node is refused with the way to upgrade, and changes nothing', async (t) => {
  const node = nodeWith()
  node.start(0)
  const rumours = [{ member: memberOf('third') }]
  for (const version of [{ version: '0.12.0' }, {}]) {
    const effects = node.receive(7, gossipFrom(old, { ...version, rumours }), 10)
    t.match(effects, [{ type: 'reply', message: { type: 'refusal', code: 'RINGHOLD_WRONG_FLEET', detail: advice } }])
    t.equal(effects.length, 1)
    t.strictSame([...node.view.keys()], ['self'])
  }
  node.receive(8, gossipFrom(memberOf('new'), { version: '0.13.0' }), 10)
  t.ok(node.view.has('new'))
})

test('a joining node stops if a ready seed is too old, but not for an old node that is only joining', async (t) => {
  for (const status of ['alive', 'joining'] as const) {
    const node = nodeWith('http://10.0.0.1:1')
    const stop = stopOf(answerAsOld(node, node.start(0), { ...old, status }))
    if (status === 'alive') t.match(stop, { code: 'RINGHOLD_WRONG_FLEET', message: advice })
    else t.equal(stop, undefined)
    t.strictSame([...node.view.keys()], ['self'])
  }
})

test('the only seed of an old fleet stops instead of starting alone, but not for a fleet of another name', async (t) => {
  const node = nodeWith(self.urls.peer)
  node.start(0)
  node.receive(6, gossipFrom(old, { version: '0.12.0', fleet: 'other' }), 1)
  t.notOk(node.tick(2).some(({ type }) => type === 'exchange'))
  node.receive(7, gossipFrom(old, { version: '0.12.0' }), 5)
  t.match(stopOf(answerAsOld(node, node.tick(10))), { code: 'RINGHOLD_WRONG_FLEET', message: advice })
})
