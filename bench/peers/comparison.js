/** Starts all servers with one replication factor, and runs each scenario with each client in alternation. */
import { atRest, atRestTableOf } from './at-rest.js'
import { ClientProcess } from './client-process.js'
import { contestants } from './contestants.js'
import { summarise, tablesOf } from './report.js'
import { scenarios } from './scenarios.js'
import { startServers } from './servers.js'

const rounds = 3

/**
 * Runs the comparison for one replication factor, prints the results and returns them. Only scenarios whose names
 * contain `part` are run.
 *
 * @param {1 | 2} copies
 * @param {{ serversEach: number, chosen: readonly string[], part: string, pace: object }} options
 */
export async function compare(copies, { serversEach, chosen, part, pace }) {
  const taking = contestants.filter((each) => each.copies.includes(copies) && chosen.includes(each.name))
  const running = scenarios[copies].filter(({ name }) => name.includes(part))
  const isResting = copies === 2 && 'at rest'.includes(part)
  if (taking.length === 0 || (running.length === 0 && !isResting)) return undefined
  const servers = await startServers(new Set(taking.map(({ server }) => server)), { count: serversEach, copies })
  const clients = []
  try {
    for (const contestant of taking) {
      const started = servers.get(contestant.server)
      if (started === undefined) console.log(`skipping ${contestant.name}: ${contestant.server} is not installed`)
      else clients.push(ClientProcess.start(contestant, started))
    }
    const results = await inTurns(await Promise.all(clients), running, pace)
    const summary = summarise(results)
    console.log(`${copies === 1 ? 'One copy' : 'Two copies'} of each key, ${serversEach} servers of each kind\n`)
    console.log(tablesOf(summary, results))
    const resting = isResting ? await atRest(servers, pace.atRest) : []
    console.log(atRestTableOf(resting))
    return { copies, summary, results, resting }
  } finally {
    for (const client of await Promise.allSettled(clients)) await client.value?.stop()
    await Promise.all([...servers.values()].map((server) => server.stop()))
  }
}

async function inTurns(clients, running, { times, warmUps, lastRoundMs }) {
  // Warm up the JIT compilers to measure steady-state performance. The clients alternate here too, so that each has
  // been idle equally long.
  for (const scenario of running.filter(({ name }) => warmUps.names.some((each) => name.endsWith(each)))) {
    for (const client of clientsOf(scenario, clients)) await client.run(scenario, { warmMs: 0, runMs: warmUps.runMs })
  }
  const begunMs = performance.now()
  const results = []
  for (let round = 1; round <= rounds; round++) {
    if (round === rounds && performance.now() - begunMs > lastRoundMs) {
      console.log(`skipping round ${round} to keep --quick near two minutes on this slow machine`)
      break
    }
    // Run all clients back to back for each scenario, because a shared machine's speed can double from one minute to
    // the next.
    for (const scenario of running) {
      for (const client of clientsOf(scenario, clients)) {
        const result = await client.run(scenario, times)
        results.push({ round, client: client.name, scenario: scenario.name, ...result })
        process.stderr.write(
          `round ${round}  ${client.name.padEnd(22)} ${scenario.name.padEnd(23)} ${Math.round(result.perSecond)}/s\n`,
        )
      }
    }
  }
  return results
}

function clientsOf({ writeShare }, clients) {
  return clients.filter(({ isForWrites }) => !isForWrites || writeShare === 1)
}
