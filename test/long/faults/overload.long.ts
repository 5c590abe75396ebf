import { subjects } from '#chaos/scenarios/index.ts'
import { testScenarios } from '../../chaos/scenario-tests.ts'

testScenarios(...subjects.overload)
