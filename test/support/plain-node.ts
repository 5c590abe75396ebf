/**
 * Arguments for `spawn('env', [...plainNode, program])`, which starts Node.js without NODE_OPTIONS. The test runner
 * uses that variable to load its own modules into every descendant process, which takes longer than starting a node.
 */
export const plainNode: readonly string[] = ['-u', 'NODE_OPTIONS', process.execPath]
