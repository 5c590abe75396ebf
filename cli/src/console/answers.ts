/**
 * Answers the questions of the console's Diagnose views with the functions that the commands use. Each answer has
 * `notes`, which are sentences that say what it leaves out.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { type FleetClients, gatherClients } from '../diagnosis/clients.ts'
import { type FleetKeySizes, gatherKeySizes, keySizesNotes } from '../diagnosis/key-sizes.ts'
import { type FleetMisses, gatherMisses, missDetailNotes } from '../diagnosis/misses.ts'
import { missingNotes } from '../diagnosis/missing-nodes.ts'
import {
  type FleetSlowLog,
  gatherSlowCommands,
  senderText,
  slowLogNotes,
  waitText,
} from '../diagnosis/slow-commands.ts'
import type { RequestOptions } from '../fleet/node-api.ts'
import type { Seed } from '../fleet/survey.ts'

/** The number of slow commands or connections to request. */
const listedRows = 1_000
/** The number of largest keys and of prefixes to request. */
const listedSizes = { biggest: 20, prefixes: 20 }

export type ShownSlowCommand = FleetSlowLog['commands'][number] & { readonly wait: string; readonly sender: string }

interface Results {
  readonly misses: FleetMisses
  readonly memory: FleetKeySizes
  readonly slowlog: Omit<FleetSlowLog, 'commands'> & { readonly commands: readonly ShownSlowCommand[] }
  readonly clients: FleetClients
}

export type Question = keyof Results
export type Answer<Q extends Question> = Results[Q] & { readonly notes: readonly string[] }

type Gather<Q extends Question> = (
  seeds: readonly Seed[],
  options: RequestOptions,
  query: URLSearchParams,
) => Promise<Answer<Q>>

export const answers: { readonly [Q in Question]: Gather<Q> } = {
  async misses(seeds, options, query) {
    const misses = await gatherMisses(seeds, options, query.get('cache') || undefined)
    const notes = [...missingNotes(misses.missing), ...missDetailNotes(misses)]
    if (misses.truncated) notes.push('There are so many caches that some are missing or undercounted.')
    if (misses.restricted) notes.push('The answer covers only the caches that the access token may read.')
    return { ...misses, notes }
  },
  async memory(seeds, options, query) {
    const selection = { cache: query.get('cache') || undefined, prefix: query.get('prefix') || undefined }
    const sizes = await gatherKeySizes(seeds, options, { ...selection, ...listedSizes })
    return { ...sizes, notes: keySizesNotes(sizes) }
  },
  async slowlog(seeds, options, query) {
    const cache = query.get('cache')
    const log = await gatherSlowCommands(seeds, options, { limit: listedRows, ...(cache && { cache }) })
    const commands = log.commands.map((command) => ({
      ...command,
      wait: waitText(command),
      sender: senderText(command),
    }))
    return { ...log, commands, notes: [...missingNotes(log.missing), ...slowLogNotes(log)] }
  },
  async clients(seeds, options, query) {
    const sort = query.get('sort') ?? 'rate'
    if (sort !== 'rate' && sort !== 'unread' && sort !== 'age')
      throw new RingholdError('RINGHOLD_BAD_REQUEST', {
        detail: `"sort" must be rate, unread or age, not ${JSON.stringify(sort)}`,
      })
    const clients = await gatherClients(seeds, options, { limit: listedRows, sort })
    return { ...clients, notes: missingNotes(clients.missing) }
  },
}
