import { Broker } from '#node/pubsub/broker.js'
import { unrestrictedGrants } from '#node/pubsub/grants.js'
import { kinds } from '#node/pubsub/message.js'
import { Operation, RemoteBroker } from '#node/pubsub/remote-broker.js'
import { Subscriptions } from '#node/pubsub/subscriptions.js'
import { brokenInvariantsOf, withoutPoison } from '#support/self-checks.ts'
import { test } from '#tap'

const ignore = (): void => {}

test('wrong counters and repeated completions break an invariant', async (t) => {
  const rows: [invariant: string, damage: (subscriptions: Subscriptions, peer: RemoteBroker) => unknown][] = [
    ['every subscription is counted once', (subscriptions) => subscriptions.size++],
    ['the slots match the topics', ({ slots }) => slots.set(0, 1)],
    ["a peer's queued bytes match its queue", (_, peer) => peer.queuedBytes--],
    ['queued messages are in order, between lostThrough and queuedThrough', (_, peer) => peer.lostThrough++],
    ['only published messages are lost, skipped or queued', (_, peer) => peer.queuedThrough++],
    ['a request to a broker completes once', (_, peer) => peer.completed('failed')],
  ]
  for (const [invariant, damage] of rows) {
    const subscriptions = new Subscriptions(ignore)
    const subscriber = { grants: unrestrictedGrants, deliver: ignore, gap: ignore }
    for (const kind of kinds) subscriptions.add(subscriber, kind, ['news'], ignore)
    const peer = new RemoteBroker('peer', subscriptions, 0)
    const publication = { channel: 'news', payload: '', contentType: '', isSharded: false, publisher: 0, term: 0 }
    peer.enqueue({ ...publication, origin: 1, sequence: 1 }, new Operation(ignore))
    const broken = await brokenInvariantsOf(() => {
      damage(subscriptions, peer)
      subscriptions.audit()
      peer.audit(1)
    })
    t.strictSame(broken, [invariant])
  }
  const operation = new Operation(ignore)
  operation.finishPart()
  t.strictSame(await brokenInvariantsOf(() => operation.finishPart()), ['each part of an operation finishes once'])
})

test('a broker audits itself only while poisoning is on', async (t) => {
  const broker = new Broker({ self: { name: 'a', instance: 'a' }, origin: 1, hasJoined: () => true, onWork: ignore })
  const audits = t.capture(broker, 'audit', broker.audit)
  const auditsOfTicks = (): number => {
    for (let tick = 0; tick < 100; tick++) broker.tick()
    return audits().length
  }
  t.equal(auditsOfTicks(), 3)
  withoutPoison(t)
  t.equal(auditsOfTicks(), 0)
})
