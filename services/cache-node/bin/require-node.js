/** Ends the process on a version of Node.js that is too old. A program imports this file before anything else. */
import { nodeVersionProblem } from './node-version.js'

const problem = nodeVersionProblem()
if (problem !== undefined) {
  process.stderr.write(`ringhold: RINGHOLD_BAD_CONFIG: ${problem}. Upgrade Node.js.\n`)
  process.exit(2)
}
