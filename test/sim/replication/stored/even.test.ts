import { testPlans } from './test-plans.ts'

testPlans('even')
