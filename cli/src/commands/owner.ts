/** `ringhold owner` shows which nodes own a key. It computes the ring locally, as every client does. */

import { checkKey, ringOf } from '@ringhold/sdk/internal/protocol'
import { hash32 } from '@ringhold/sdk/ring'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { surveyFleet, viewsOf } from '../fleet/survey.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { statusCell } from '../output/terminal.ts'

export function addOwner(program: Command, shell: Shell): void {
  program
    .command('owner')
    .summary('show which nodes own a key')
    .description(
      'Shows the hash, ring token and owners of a key. The key does not have to exist, and its owners are the same in every cache.',
    )
    .argument('<key>')
    .addHelpText('before', examples('ringhold owner user:42', "ringhold owner user:42 --json | jq -r '.owners[0].url'"))
    .action((key: string, _options, command: Command) => shell.run(command, (context) => findOwners(context, key)))
}

/** Computes a key's owners from the topology of the first responding node, in name order. */
export async function findOwners(context: Context, key: string): Promise<Report> {
  checkKey(key)
  const survey = await surveyFleet(context.seeds, context.requestOptions)
  const view = viewsOf(survey)[0]
  if (!view) throw new TypeError('expected the survey to contain at least one topology')
  const ring = ringOf(view)
  const token = ring.token(key)
  const hash = hash32(key, ring.seed)
  const owners = ring.owners(token).map((name, rank) => {
    const member = view.members.find((candidate) => candidate.name === name)
    return { name, role: rank === 0 ? 'coordinator' : 'replica', status: member?.status, url: member?.url }
  })
  const rows = owners.map(({ name, role, status, url }) => [
    name,
    role,
    status ? statusCell(context.paint, status) : '-',
    url ?? '-',
  ])
  const columns = ['OWNER', 'ROLE', 'STATUS', 'URL'].map((title) => ({ title }))
  return {
    document: { key, hash, token, ring: ring.checksum, accordingTo: view.node, owners },
    text: `hash ${hash.toString(16).padStart(8, '0')}, ring token ${token}\n\n${tableOf(columns, rows)}`,
  }
}
