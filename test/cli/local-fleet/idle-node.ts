/**
 * A fake node process for supervisor tests. It prints its name and variables, then idles or exits with
 * IDLE_NODE_EXIT_CODE.
 */
const { RINGHOLD_NAME, IDLE_NODE_EXIT_CODE, IDLE_NODE_STUBBORN } = process.env

process.stderr.write(
  `${RINGHOLD_NAME} runs with ${Object.keys(process.env)
    .filter((name) => name.startsWith('RINGHOLD_'))
    .sort()}\n`,
)
if (IDLE_NODE_EXIT_CODE !== undefined) process.exit(Number(IDLE_NODE_EXIT_CODE))
if (IDLE_NODE_STUBBORN !== undefined) process.on('SIGTERM', () => undefined)
setInterval(() => undefined, 1_000)
