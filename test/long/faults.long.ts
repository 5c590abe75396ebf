import { scenarios } from '#chaos/scenarios/index.js'
import { testScenarios } from '../chaos/scenario-tests.ts'

testScenarios(...scenarios.map(({ name }) => name))
