import { testScenarios } from './scenario-tests.ts'

testScenarios('kill-one')
