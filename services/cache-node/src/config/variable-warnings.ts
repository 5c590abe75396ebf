/**
 * Finds variables that are valid, but cannot do what they seem to say. The node starts and uses them as they are
 * written, because a running fleet may depend on that.
 */
import { isIP } from 'node:net'
import { listOf, placeholder, secretWarnings, unquotedEnvironment, wildcards, withoutCredentials } from './values.ts'

/** Returns a warning for each probable mistake in a node's environment. None contains a credential. */
export function variableWarnings(environment: NodeJS.ProcessEnv): string[] {
  const values = unquotedEnvironment(environment)
  const warnings = Object.entries(values).flatMap(([name, text]) =>
    text ? problemsOf(name, text, values).map((problem) => `${name} ${problem}`) : [],
  )
  return [...warnings, ...secretWarnings(values)]
}

function problemsOf(name: string, text: string, values: NodeJS.ProcessEnv): string[] {
  switch (name) {
    case 'RINGHOLD_ADVERTISE_SUBNET':
      return wildcards.has(values.RINGHOLD_HOST ?? '') ? [] : ['is ignored, because RINGHOLD_HOST is not 0.0.0.0 or ::']
    case 'RINGHOLD_ALLOWED_HOSTS':
      return listOf(text).flatMap(hostProblemsOf)
    case 'RINGHOLD_SEEDS':
      return listOf(text).flatMap(seedProblemsOf)
    case 'RINGHOLD_ZONE':
      return zoneProblemsOf(text)
    case 'RINGHOLD_URL':
    case 'RINGHOLD_PEER_URL':
      return /\/\/(0\.0\.0\.0|\[::\])/.test(text)
        ? [`is ${shown(text)}, which other machines cannot connect to; use this machine's address or name`]
        : []
    default:
      return name.startsWith('RINGHOLD_') && /^\d{1,3}\.000$/.test(text) && /(_MS|PORT|_PER_ADDRESS)$/.test(name)
        ? [`is ${text}, which means ${Number(text)}; write ${text.replace('.', '')} without a thousands separator`]
        : []
  }
}

function hostProblemsOf(host: string): string[] {
  if (/^[\w-]+(\.[\w-]+)*$/.test(host) || isIP(host.replace(/^\[|\]$/g, '')) !== 0) return []
  if (host.startsWith('#')) return ['has a comment, whose words count as host names; remove it']
  return [
    `has ${shown(host)}, which matches no request; list ASCII host names without a scheme, port, wildcard or final dot, separated by commas`,
  ]
}

function seedProblemsOf(seed: string): string[] {
  if (/:\d+\/?$/.test(seed)) return []
  return [`has ${shown(seed)} without a port, which means port 80, or 443 with TLS; add the peer port, by default 7101`]
}

function zoneProblemsOf(zone: string): string[] {
  const is = `is ${JSON.stringify(zone)}`
  if (/(^|\s)(#|\/\/|;)/.test(zone)) return [`${is}, so the comment is part of the zone; put it on a line of its own`]
  if (placeholder.test(zone)) return [`${is}, a placeholder that was not replaced; all such nodes share one zone`]
  return /["'\u201c\u201d\u2018\u2019,;]/.test(zone) ? [`${is}, which is one zone, including its punctuation`] : []
}

function shown(address: string): string {
  return JSON.stringify(withoutCredentials(address))
}
