/** Explains why the addresses of a fleet keep a survey from covering all of its members. */
import { type Survey, type SurveyedMember, shownStatus } from './survey.ts'
import { type Addressing, targetOf } from './target.ts'

/** The most names or URLs that a sentence lists. */
const namedMax = 5

const cure =
  'This command needs a separate address for each node: run it where the advertised URLs work, correct RINGHOLD_URL on the nodes, or pass --address-map.'

export const noTlsCure =
  'This command has only https addresses, so it never uses http. Give the nodes TLS, or run it in their private network with their http:// addresses and without the RINGHOLD_TLS_ variables.'

/** Returns whether a member advertises http, and has shown that it has no TLS when the command tried https there. */
export function lacksTls(member: SurveyedMember): boolean {
  const isPlainPort = /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/.test(member.silence ?? '')
  return isPlainPort && isTriedWithHttps(member)
}

/**
 * Returns whether the command seems to reach the fleet through a proxy that terminates TLS: no member answers at its
 * own address, a running one advertises http and does not answer https, and either its port has no TLS or no second
 * member answers.
 */
export function isBehindTlsProxy({ members }: Survey, addressing: Addressing): boolean {
  const missing = members.filter((member) => shownStatus(member) === 'unreachable' && isTriedWithHttps(member))
  const reached = members.filter(({ view }) => view !== undefined)
  if (reached.some((member) => member.target.url === targetOf(member, undefined, addressing).url)) return false
  return missing.some(lacksTls) || (missing.length > 0 && reached.length === 1)
}

function isTriedWithHttps({ url, target }: SurveyedMember): boolean {
  return url.startsWith('http:') && target.url.startsWith('https:')
}

/** Returns one sentence for each problem, followed by the cure. */
export function addressNotes({ members, strangers }: Survey): string[] {
  const notes: string[] = []
  const unreachable = members.filter((member) => shownStatus(member) === 'unreachable')
  const misdirected = unreachable.filter(({ isMisdirected }) => isMisdirected).map(({ name }) => name)
  const [only, second] = members.filter(({ view }) => view !== undefined)
  const plain = unreachable.filter(lacksTls).map(({ name }) => name)
  if (plain.length > 0) notes.push(`There is no TLS at the address of ${listOf(plain)}.`, noTlsCure)
  else if (misdirected.length > 0) notes.push(`The address of ${listOf(misdirected)} leads to another node.`, cure)
  else if (only && !second && unreachable.length > 0) {
    const names = listOf(unreachable.map(({ name }) => name))
    notes.push(`Only ${only.name} is reachable, at ${only.target.url}, although it lists ${names} as running.`, cure)
  }
  if (strangers.length > 0)
    notes.push(`Another fleet responds at ${listOf(strangers.map(({ url }) => url))}, and is left out.`)
  return notes
}

function listOf(names: readonly string[]): string {
  return names.slice(0, namedMax).join(', ') + (names.length > namedMax ? ', …' : '')
}
