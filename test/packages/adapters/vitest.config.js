/** The time limits only end a test that hangs, so they leave room for a slow and busy machine. */
export default { test: { testTimeout: 120_000, hookTimeout: 120_000, fileParallelism: false } }
