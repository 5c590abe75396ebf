/** Replaces `k6/execution`. It holds the iteration number of the single virtual user. */
export const scenario = { iterationInTest: 0 }
