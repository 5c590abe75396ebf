/** Runs the stored plans that the gate leaves out. */
import { provesItsSituation, testPlans } from '../sim/replication/stored/test-plans.ts'
import { storedPlans } from '../sim/replication/stored-plans.ts'

testPlans(storedPlans.filter((plan) => !provesItsSituation(plan)))
