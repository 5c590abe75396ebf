import { gatePlans, testPlans } from './test-plans.ts'

testPlans(gatePlans('even'))
