import { planFleet, planNext, portsOf, resolveName } from '#cli/local-fleet/node-plan.js'
import { withFreeRespPorts } from '#cli/local-fleet/port-check.js'
import { freePorts } from '#support/free-ports.ts'
import { test } from '#tap'

const range = { port: 7001, peerPort: 7101 }
const badOption = { code: 'RINGHOLD_BAD_OPTION' }

test('nodes are named node-1 onwards and get consecutive ports', async (t) => {
  t.same(planFleet(2, range), [
    { name: 'node-1', port: 7001, peerPort: 7101 },
    { name: 'node-2', port: 7002, peerPort: 7102 },
  ])
})

test('overlapping ports, ports above 65535 and too many nodes are rejected', async (t) => {
  const tooMany = { ...badOption, message: /at most 100 nodes/ }
  t.doesNotThrow(() => planFleet(100, range), 'a hundred fit between 7001 and 7101')
  t.throws(() => planFleet(6, { port: 7001, peerPort: 7005 }), { ...badOption, message: /overlap/ })
  t.throws(() => planFleet(6, { port: 7005, peerPort: 7001 }), { ...badOption, message: /overlap/ })
  t.throws(() => planFleet(2, { port: 65_535, peerPort: 7001 }), { ...badOption, message: /exceed 65535/ })
  t.throws(() => planFleet(101, { port: 7001, peerPort: 8001 }), tooMany)
  t.throws(() => planNext(planFleet(100, range), range), tooMany)
})

test('an added node gets the next higher number and the first unused ports', async (t) => {
  const plans = planFleet(3, range)
  t.same(planNext(plans, range), { name: 'node-4', port: 7004, peerPort: 7104 })
  t.same(planNext(plans, range, { skip: 2 }), { name: 'node-4', port: 7006, peerPort: 7106 })
  t.same(planNext(plans, range, { name: 'extra' }), { name: 'extra', port: 7004, peerPort: 7104 })
  const named = [...plans, planNext(plans, range, { name: 'extra' })]
  t.same(planNext(named, range), { name: 'node-4', port: 7005, peerPort: 7105 })
  for (const name of ['node-2', '', '../x', 'a b', 'x'.repeat(65)]) {
    t.throws(() => planNext(plans, range, { name }), badOption, name)
  }
  t.throws(() => planNext([], { port: 65_000, peerPort: 65_535 }, { skip: 1 }), badOption, 'ports run out')
})

test('a node can be identified by its name or its number', async (t) => {
  const names = ['node-1', 'node-2', '2b', '3', 'node-3']
  t.equal(resolveName(names, 'node-2'), 'node-2')
  t.equal(resolveName(names, '2'), 'node-2')
  t.equal(resolveName(names, '3'), '3', 'the exact name wins')
  t.throws(() => resolveName(names, '9'), { code: 'RINGHOLD_NODE_UNKNOWN', message: /node-1, node-2, 2b, 3, node-3/ })
})

test('RESP ports are consecutive, and give way to the other ports of the fleet', async (t) => {
  const [port = 0] = await freePorts(6)
  const apart = { port, peerPort: port + 2, respPort: port + 4 }
  const plans = await withFreeRespPorts(planFleet(2, apart))
  t.strictSame(
    plans.map(({ respPort }) => respPort),
    [port + 4, port + 5],
  )
  for (const respPort of [port, port + 3, 65_535]) {
    const ports = (await withFreeRespPorts(planFleet(2, { ...apart, respPort }))).flatMap(portsOf)
    t.equal(new Set(ports.filter((each) => each <= 65_535)).size, 6, `from ${respPort}`)
  }
})
