/** Decides which clients run which scenarios against which servers. */
import { thisBuild } from './builds.js'
import { contestants } from './contestants.js'
import { scenariosOf } from './scenarios.js'

/**
 * @typedef {object} Entrant   a contestant with the security settings and the build that it runs against
 * @property {string} name
 * @property {import('./contestants.js').Contestant} contestant
 * @property {import('./servers.js').Fleet} fleet
 *
 * @typedef {object} Comparison   measurements whose servers run at the same time
 * @property {number} copies
 * @property {boolean} isSecurity
 * @property {boolean} measuresIdle
 * @property {Entrant[]} entrants
 * @property {import('./scenarios.js').Scenario[]} scenarios
 */

/** For each kind of server, the security settings that are compared and the suffixes that they add to names. */
const securitySuffixes = {
  ringhold: { open: '', secret: ', secret', tls: ', secret and TLS' },
  redis: { open: '', tls: ', TLS' },
}

const securedParts = ['security', 'values']

/**
 * Returns the comparisons that the options select. Security is a comparison of its own, so that its many idle servers
 * do not slow down the other parts. Latency, CPU time and security are measured at the first replication factor only.
 *
 * @param {import('./options.js').Options} options
 * @returns {Comparison[]}
 */
export function planOf(options) {
  const { replicationFactors, parts, clients, against, matches } = options
  const builds = against === undefined ? [thisBuild] : [thisBuild, against]
  const scenariosIn = (chosen) =>
    scenariosOf(options).filter((each) => matches(each.name) && each.parts.some((part) => chosen.includes(part)))
  const comparisons = replicationFactors.flatMap((copies, index) => {
    const left = [
      ...securedParts,
      'counts',
      ...(index > 0 ? ['latency', 'cpu'] : []),
      ...(copies === 1 ? ['acks', 'idle'] : []),
    ]
    const mainParts = parts.filter((part) => !left.includes(part))
    const chosen = contestants.filter((each) => each.copies.includes(copies) && clients.includes(each.name))
    const measuresIdle = mainParts.includes('idle') && matches('at rest')
    const scenarios = scenariosIn(mainParts)
    const main = {
      copies,
      isSecurity: false,
      measuresIdle,
      scenarios,
      entrants: chosen
        .filter(({ isForAcks }) => !isForAcks || parts.includes('acks') || parts.includes('operations'))
        .flatMap((contestant) => entrantsOf(contestant, { open: '' }, builds))
        .filter((entrant) => measuresIdle || scenarios.some((scenario) => takesPart(entrant, scenario))),
    }
    const security = {
      copies,
      isSecurity: true,
      measuresIdle: false,
      scenarios: index === 0 ? scenariosIn(parts.filter((part) => securedParts.includes(part))) : [],
      entrants: chosen
        .filter(({ isForAcks }) => !isForAcks)
        .flatMap((contestant) => entrantsOf(contestant, securitySuffixes[contestant.server] ?? {}, builds))
        // Only the `security` part compares with open nodes.
        .filter(({ fleet }) => parts.includes('security') || fleet.server !== 'ringhold' || fleet.security !== 'open'),
    }
    return [main, security]
  })
  return comparisons.filter((each) => each.entrants.length > 0 && (each.scenarios.length > 0 || each.measuresIdle))
}

/**
 * Returns whether an entrant runs a scenario. Another build may be too old for the operations, and skips them.
 *
 * @param {Entrant} entrant
 * @param {import('./scenarios.js').Scenario} scenario
 */
export function takesPart({ contestant, fleet }, { parts, valueType, operation }) {
  if (operation !== undefined) return fleet.build === thisBuild && contestant.operations?.includes(operation) === true
  return (!contestant.isForAcks || parts.includes('acks')) && !(contestant.lacksBytes && valueType === 'bytes')
}

function entrantsOf(contestant, suffixes, builds) {
  const { name, server } = contestant
  return Object.entries(suffixes).flatMap(([security, securitySuffix]) =>
    (server === 'ringhold' ? builds : [thisBuild]).map((build) => {
      const suffix = build === thisBuild ? securitySuffix : `${securitySuffix} @${build.label}`
      return { name: name + suffix, contestant, fleet: { name: server + suffix, server, security, build } }
    }),
  )
}
