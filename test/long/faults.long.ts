import { scenariosOfPart, testScenarios } from '../chaos/scenario-tests.ts'

testScenarios(...scenariosOfPart())
