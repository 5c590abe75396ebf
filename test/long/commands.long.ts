import { testScenarios } from '../chaos/scenario-tests.ts'

testScenarios('counter', 'clear-through-split')
