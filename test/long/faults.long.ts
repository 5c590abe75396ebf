import { testScenariosInPairs } from '../chaos/scenario-tests.ts'

testScenariosInPairs(
  'kill-each',
  'split',
  'kill-mid-sync',
  'freeze',
  'deletes',
  'clocks',
  'kill-two-of-three-copies',
  'loss',
  'join',
  'rolling-restart',
)
