import { killOne, playKillOne } from '#chaos/scenarios/kills.ts'
import { testScenarios } from './scenario-tests.ts'

// The release run plays the same scenario with the SDK's default timeout.
testScenarios({ ...killOne, play: (stage) => playKillOne(stage, { isPatient: true }) })
