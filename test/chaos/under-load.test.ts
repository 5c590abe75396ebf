import { killOne } from '#chaos/scenarios/kills.js'
import { testScenarios } from './scenario-tests.ts'

testScenarios(killOne)
