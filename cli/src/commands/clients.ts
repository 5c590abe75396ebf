/** `ringhold clients` lists the connections of a fleet's clients. */
import { type Command, Option } from 'commander'
import { examples, integerInRange } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { type ClientConnection, type ClientsQuery, clientOrders, gatherClients } from '../diagnosis/clients.ts'
import { coverageOf } from '../diagnosis/missing-nodes.ts'
import { bytesText, countText, durationText, plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'

export function addClients(program: Command, shell: Shell): void {
  program
    .command('clients')
    .summary('list client connections with their rate of commands and unread bytes')
    .description(
      'Lists the SDK, HTTP and Redis connections of all nodes. OPS/S covers the last 5 to 10 seconds, SUBS counts subscriptions to channels and patterns, and UNREAD is the size of the replies and messages that a node holds because the client has not read them. Needs the admin permission. Exits with code 4 if a node is left out.',
    )
    .option('--limit <count>', 'maximum number of connections, up to 1000', integerInRange(1, 1_000), 50)
    .addOption(
      new Option('--sort <order>', 'list the highest first').choices(Object.keys(clientOrders)).default('rate'),
    )
    .addHelpText('before', examples('ringhold clients', 'ringhold clients --sort unread --limit 10'))
    .action((query: ClientsQuery, command: Command) => shell.run(command, (context) => listClients(context, query)))
}

const columns = [
  { title: 'NODE' },
  { title: 'INTERFACE' },
  { title: 'ADDRESS' },
  { title: 'ACCESS TOKEN' },
  { title: 'OPS/S', align: 'right' },
  { title: 'SUBS', align: 'right' },
  { title: 'UNREAD', align: 'right' },
  { title: 'AGE', align: 'right' },
  { title: 'IDLE', align: 'right' },
  { title: 'NAME' },
] as const

async function listClients({ seeds, requestOptions }: Context, query: ClientsQuery): Promise<Report> {
  const document = await gatherClients(seeds, requestOptions, query)
  const { clients, connections, missing } = document
  const { sdk, http, redis } = connections
  const total = sdk + http + redis
  const summary = `${plural(total, 'connection')}: ${countText(sdk)} SDK, ${countText(http)} HTTP, ${countText(redis)} Redis`
  const notes =
    total > clients.length
      ? [`The list has the first ${countText(clients.length)}. Use --limit or --sort to see others.`]
      : []
  return { document, text: `${tableOf(columns, clients.map(cellsOf))}\n\n${summary}`, ...coverageOf(missing, notes) }
}

function cellsOf(client: ClientConnection): string[] {
  const { node, address, accessToken = '-', commandsPerSecond, unreadBytes, ageMs, idleMs, name = '-' } = client
  const times = [ageMs, idleMs].map((ms) => durationText(ms - (ms % 1_000)))
  return [
    node,
    client.interface,
    address,
    accessToken,
    countText(commandsPerSecond),
    countText(client.subscriptions ?? 0),
    bytesText(unreadBytes),
    ...times,
    name,
  ]
}
