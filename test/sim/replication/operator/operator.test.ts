/** Runs each operation once. `SIM_SEED=1 SIM_COUNT=500 npm test -- sim/replication/operator` adds 500 drawn runs. */
import { test } from 'tap'
import { seedsFrom } from '../../plans.ts'
import { knownFaults, operate, operations } from './operations.ts'
import { Operator } from './operator.ts'

for (const [name, operation] of Object.entries(operations))
  test(`the entries survive ${name}`, async (t) => {
    const { breaches, steps } = operate(1, [operation])
    t.strictSame(breaches, [], 'no rule is broken', { steps })
  })

test('nodes whose addresses work only after readiness form a fleet by themselves', async (t) => {
  const operator = new Operator(1)
  operator.seeds = [operator.newName(), operator.newName(), operator.newName()]
  for (const name of operator.seeds) operator.world.publishedWhenReady.add(name)
  for (const name of operator.seeds) operator.start(name)
  operator.awaitHealth()
  t.strictSame(operator.breaches, [])
})

for (const [name, [rule, operation]] of Object.entries(knownFaults))
  test(`a known fault still shows: ${name}`, async (t) => {
    t.equal(operate(1, [operation]).breaches[0], rule, 'if it is fixed, move it to the operations')
  })

for (const seed of seedsFrom(Number(process.env.SIM_SEED ?? 1), Number(process.env.SIM_COUNT ?? 0)))
  test(`the entries survive the operations of seed ${seed}`, async (t) => {
    const { breaches, steps } = operate(seed)
    t.strictSame(breaches, [], 'no rule is broken', { steps })
  })
