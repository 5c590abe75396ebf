/** Gathers the slow logs of all nodes into one list. */
import type { SlowLogReply } from '@ringhold/cache-node'
import { fetchJson, type RequestOptions } from '../fleet/node-api.ts'
import type { Seed } from '../fleet/survey.ts'
import { plural } from '../output/format.ts'
import { askFleet, type MissingNode } from './ask-fleet.ts'

export type SlowCommand = { readonly node: string } & SlowLogReply['commands'][number]

export interface FleetSlowLog {
  readonly fleet: string
  readonly missing: readonly MissingNode[]
  /** The highest threshold of any node that answered, or 0 if none did. */
  readonly thresholdMs: number
  /** The slow commands that were not recorded, because too many came at once. */
  readonly skipped: number
  /** Whether the access token may not see some caches, or the clients. */
  readonly isRestricted: boolean
  /** The newest come first. */
  readonly commands: readonly SlowCommand[]
}

export interface SlowLogQuery {
  readonly limit: number
  readonly cache?: string | undefined
}

/** Returns the fleet's newest slow commands. Rejects like `askFleet`. */
export async function gatherSlowCommands(
  seeds: readonly Seed[],
  options: RequestOptions,
  { limit, cache }: SlowLogQuery,
): Promise<FleetSlowLog> {
  const query = new URLSearchParams({ limit: String(limit), ...(cache !== undefined && { cache }) })
  const { fleet, answers, missing } = await askFleet(seeds, options, (target) =>
    fetchJson<SlowLogReply>(target, `/v1/slowlog?${query}`, options),
  )
  const commands = answers.flatMap(({ node, answer }) => answer.commands.map((command) => ({ node, ...command })))
  return {
    fleet,
    missing,
    thresholdMs: Math.max(0, ...answers.map(({ answer }) => answer.thresholdMs)),
    skipped: answers.reduce((sum, { answer }) => sum + answer.skipped, 0),
    isRestricted: answers.some(({ answer }) => answer.isRestricted),
    commands: commands.sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, limit),
  }
}

/** Describes what a command waited for, such as "replica node-3". */
export function waitText({ waitedFor, peer }: SlowCommand): string {
  return peer === undefined ? waitedFor.replace('-', ' ') : `${waitedFor} ${peer}`
}

/** Describes the client of a command, as far as the access token may see it. */
export function senderText({ client }: SlowCommand): string {
  if (client.interface === 'peer') return `forwarded by ${client.name}`
  const { name, address, accessToken } = client
  return [client.interface, name, address, accessToken && `(${accessToken})`].filter(Boolean).join(' ')
}

/** Returns sentences about what the nodes have left out. */
export function slowLogNotes({ skipped, isRestricted }: FleetSlowLog): string[] {
  return [
    ...(skipped > 0
      ? [`The nodes did not record ${plural(skipped, 'slow command')}, because too many came at once.`]
      : []),
    ...(isRestricted
      ? ['An access token sees only the caches that it may read, and needs the admin permission to identify clients.']
      : []),
  ]
}
