/** Starts the servers of one comparison, and runs each scenario with each client in alternation. */
import { atRest, atRestTableOf } from './at-rest.js'
import { ClientProcess } from './client-process.js'
import { takesPart } from './plan.js'
import { tablesOf } from './report.js'
import { startServers } from './servers.js'
import { ratiosOf, summarise } from './statistics.js'

/** How many times longer a measurement at a fixed rate runs, so that its p99 rests on enough samples. */
const fixedRateFactor = 3

/**
 * Runs a comparison, prints the results and returns them.
 *
 * @param {import('./plan.js').Comparison} comparison
 * @param {import('./options.js').Options} options
 */
export async function compare({ copies, isSecurity, measuresIdle, entrants, scenarios }, options) {
  const { serversEach, valueTypes, pace } = options
  const fleets = entrants.map(({ fleet }) => fleet)
  process.stderr.write('starting the servers\n')
  const servers = await startServers(fleets, { count: serversEach, copies })
  const clients = []
  try {
    for (const entrant of entrants) {
      const started = servers.get(entrant.fleet.name)
      if (started === undefined) console.log(`skipping ${entrant.name}: ${missingFor(entrant.fleet)} is not installed`)
      else clients.push(ClientProcess.start(entrant, started))
    }
    const results = await alternate(await Promise.all(clients), scenarios, pace)
    const summary = summarise(results)
    const ratios = ratiosOf({ scenarios, entrants, summary, results })
    const title = [
      `${isSecurity ? 'Security: r' : 'R'}eplication factor ${copies}`,
      `${serversEach} ${serversEach === 1 ? 'server' : 'servers'} of each kind`,
      `${valueTypes[0] === 'json' ? 'JSON' : valueTypes[0]} values`,
    ].join(', ')
    console.log(`${title}; 80 % reads unless a row says "writes"\n\n${tablesOf(summary, ratios)}`)
    const resting = measuresIdle ? await atRest(servers, pace.atRest) : []
    console.log(atRestTableOf(resting))
    return { title, copies, isSecurity, scenarios, summary, ratios, results, resting }
  } finally {
    for (const client of await Promise.allSettled(clients)) if (client.status === 'fulfilled') await client.value.stop()
    await Promise.all([...servers.values()].map((server) => server.stop()))
  }
}

function missingFor({ server, security }) {
  if (security === 'tls') return server === 'redis' ? 'openssl, or a Valkey or Redis with TLS,' : 'openssl'
  return server === 'redis' ? 'Valkey or Redis' : server
}

async function alternate(clients, scenarios, { rounds, times, warmUp, lastRoundMs }) {
  const clientsOf = (scenario) => clients.filter(({ entrant }) => takesPart(entrant, scenario))
  process.stderr.write('warming up\n')
  // Warm up the JIT compilers to measure steady-state performance. The clients alternate here too, so that each has
  // been idle equally long.
  for (const scenario of scenarios.filter(({ inFlight = 1 }) => inFlight <= warmUp.inFlightMax))
    for (const client of clientsOf(scenario)) await client.warmUp(scenario, warmUp.runMs)
  const begunMs = performance.now()
  const results = []
  for (let round = 1; round <= rounds; round++) {
    if (round === rounds && performance.now() - begunMs > lastRoundMs) {
      console.log(`skipping round ${round} to keep --quick short`)
      break
    }
    // Run all clients back to back for each scenario, because a shared machine's speed can double from one minute to
    // the next. Every second round reverses the order, so that no client always follows the same one.
    for (const scenario of scenarios) {
      for (const client of round % 2 === 1 ? clientsOf(scenario) : clientsOf(scenario).reverse()) {
        const { name } = client.entrant
        await client.warmUp(scenario, times.warmMs)
        const result = await client.measure(scenario, times.runMs * (scenario.rate === undefined ? 1 : fixedRateFactor))
        results.push({ round, client: name, scenario: scenario.name, ...result })
        process.stderr.write(
          `round ${round}  ${name.padEnd(34)} ${scenario.name.padEnd(30)} ${Math.round(result.perSecond)}/s\n`,
        )
      }
    }
  }
  return results
}
