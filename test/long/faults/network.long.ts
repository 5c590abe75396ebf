import { subjects } from '#chaos/scenarios/index.js'
import { testScenarios } from '../../chaos/scenario-tests.ts'

testScenarios(...subjects.network)
