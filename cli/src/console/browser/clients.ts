/** The view that answers "Who is connected?", as `ringhold clients` does. */
import type { FleetClients } from '../../diagnosis/clients.ts'
import { bytesText, countText, plural } from '../../output/format.ts'
import { el, field } from './elements.ts'
import { timeText } from './entry-form.ts'
import { visibleText } from './key-links.ts'
import type { Live } from './live.ts'
import { type QuestionView, questionView } from './question.ts'
import { numberColumn, Table, textColumn } from './table.ts'

const interfaces = { sdk: 'SDK', http: 'HTTP', redis: 'Redis' }
const rankings = { rate: 'Commands/s', unread: 'Unread bytes', age: 'Age' }

export function clients(live: Live): QuestionView {
  const options = Object.entries(rankings).map(([value, title]) => el('option', { value }, title))
  const ranking: HTMLSelectElement = el('select', { id: 'ranking', change: () => view.ask() }, ...options)
  const table = new Table<FleetClients['clients'][number]>({
    label: 'Connections',
    class: 'stacked small fitted',
    keyOf: (client) => `${client.node}/${client.interface}/${client.id}`,
    columns: [
      textColumn('Address', ({ address }) => address, 'medium'),
      textColumn('Name', ({ name }) => visibleText(name || '–')),
      textColumn('Interface', (client) => interfaces[client.interface]),
      textColumn('Access token', ({ accessToken = '–' }) => accessToken),
      textColumn('Node', ({ node }) => node),
      numberColumn('Commands/s', ({ commandsPerSecond }) => commandsPerSecond),
      numberColumn('Subscriptions', ({ subscriptions = 0 }) => subscriptions),
      numberColumn('Unread', ({ unreadBytes }) => unreadBytes, bytesText),
      numberColumn('Age', ({ ageMs }) => ageMs, timeText),
      numberColumn('Idle', ({ idleMs }) => idleMs, timeText),
    ],
  })
  const view = questionView(live, {
    question: 'clients',
    fields: [field('Top connections by', ranking)],
    inputs: { sort: ranking },
    action: 'Refresh',
    loadingText: 'Loading the connections …',
    parts: [table.element],
    show: ({ clients, connections: { sdk, http, redis } }) => {
      table.update(clients)
      const total = sdk + http + redis
      const rest = clients.length < total ? ` The table has the top ${countText(clients.length)}.` : ''
      return `Found ${plural(total, 'connection')}: ${countText(sdk)} SDK, ${countText(redis)} Redis and ${countText(http)} HTTP, including the console's own.${rest}`
    },
  })
  return view
}
