/** The view that answers "What was slow?", as `ringhold slowlog` does. */
import { bytesText, latencyText, plural } from '../../output/format.ts'
import type { ShownSlowCommand } from '../answers.ts'
import { el, field } from './elements.ts'
import { keysLink, visibleText } from './key-links.ts'
import type { Live } from './live.ts'
import { clockText, filterInput, type QuestionView, questionView } from './question.ts'
import { numberColumn, Table, textColumn } from './table.ts'

export function slowLog(live: Live): QuestionView {
  const cache = filterInput('cache', 'all caches')
  const table = new Table<ShownSlowCommand>({
    label: 'Slow commands',
    class: 'stacked small',
    keyOf: ({ node, id, time }) => `${node}/${id}/${time}`,
    columns: [
      { ...numberColumn('Time', ({ time }) => Date.parse(time), clockText), class: 'slimmest' },
      numberColumn('Duration', ({ durationMs }) => durationMs, latencyText, 'slimmest'),
      textColumn('Waited for', ({ wait }) => wait, 'double'),
      { title: 'Command', class: 'command double', value: ({ command }) => command, create: commandCell },
      textColumn('Cache', ({ cache }) => cache, 'slim'),
      {
        title: 'Key',
        class: 'double',
        value: ({ key }) => key,
        create: ({ cache, key }) => (key === undefined ? el('span', {}, '–') : keysLink({ cache, key })),
      },
      numberColumn('Size', ({ bytes }) => bytes, bytesText, 'slimmest'),
      textColumn('Node', ({ node }) => node, 'slim'),
      textColumn('Client', ({ sender }) => visibleText(sender), 'medium'),
    ],
  })
  return questionView(live, {
    question: 'slowlog',
    fields: [field('Cache', cache)],
    inputs: { cache },
    action: 'Refresh',
    loadingText: 'Loading the slow log …',
    parts: [table.element],
    show: ({ commands, thresholdMs }) => {
      table.update(commands)
      if (commands.length === 0) return 'Found no slow commands.'
      return `Showing the latest ${plural(commands.length, 'command')} that took at least ${latencyText(thresholdMs)}.`
    },
  })
}

/** Shows a command with its error. A name that is too long for its column wraps after a dot or an underscore. */
function commandCell({ command, error }: ShownSlowCommand): HTMLElement {
  const parts = visibleText(error ? `${command} (${error})` : command).split(/(?<=[._])/)
  return el('span', {}, ...parts.flatMap((part) => [part, el('wbr')]))
}
