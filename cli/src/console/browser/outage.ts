/** Takes the place of the figures while the page has no current ones, and offers the next step. */
import type { LocalNode, Loss } from '../fleet-loss.ts'
import { actionButton } from './actions.ts'
import { type Component, el, KeyedList, setText } from './elements.ts'
import type { Experiment } from './experiment.ts'
import type { Live } from './live.ts'
import { StatusLine } from './status-line.ts'

export function outage(live: Live, experiment: Experiment): Component<Loss | undefined> {
  const [advice, detail, row] = [el('p'), el('p', { class: 'quiet' }), el('div', { class: 'row' })]
  const status = new StatusLine()
  const startButton = ({ name }: LocalNode) => {
    const start = () => status.run(`Starting ${name} …`, () => experiment.start(name).then(() => ''))
    return { element: actionButton(live, `Start ${name}`, start), update: () => undefined }
  }
  const buttons = new KeyedList<LocalNode>(row, ({ name }) => name, startButton)
  const element = el('div', { class: 'outage', hidden: '' }, advice, detail, row, status.element)
  return {
    element,
    update: (loss) => {
      element.hidden = loss === undefined
      if (loss === undefined) return status.show('')
      setText(advice, loss.advice)
      setText(detail, loss.detail ?? '')
      buttons.update(loss.wantsToken ? [] : live.processes.filter(({ phase }) => phase !== 'running'))
    },
  }
}
