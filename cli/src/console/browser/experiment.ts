/**
 * The Experiment view, for trying out failover on a local fleet: fill it, kill a node, restart the node, and add
 * another.
 */
import { countText, secondsText } from '../../output/format.ts'
import type { FleetSnapshot, NodeSnapshot } from '../fleet-snapshot.ts'
import { type Component, el, setText } from './elements.ts'
import type { Live } from './live.ts'
import { nodeColumns } from './node-name.ts'
import { metricSumOf } from './sums.ts'
import { numberColumn, Table } from './table.ts'

const entriesToFill = 5_000
const entriesAtOnce = 500
const linesMax = 30

/** A condition to wait for in later fleet snapshots, and the message to log once it holds. */
interface Expectation {
  readonly since: number
  readonly isSeen: (fleet: FleetSnapshot) => boolean
  readonly text: (seconds: string) => string
}

export function experiment(live: Live): Component<FleetSnapshot> {
  const total = el('p', { class: 'total' })
  const log = el('ol', { class: 'log', 'aria-live': 'polite', 'aria-label': 'Experiment log' })
  let awaited: readonly Expectation[] = []

  const addLogLine = (text: string) => {
    log.prepend(el('li', {}, el('time', {}, new Date().toTimeString().slice(0, 8)), text))
    while (log.children.length > linesMax) log.lastChild?.remove()
  }
  const expect = (isSeen: Expectation['isSeen'], text: Expectation['text']) => {
    awaited = [...awaited, { since: performance.now(), isSeen, text }]
  }
  const run = async (button: HTMLButtonElement, task: () => Promise<void>) => {
    button.disabled = true
    await task().catch((error: Error) => addLogLine(error.message))
    button.disabled = !live.canChange
  }
  const supervise = (request: object) => live.ask<{ node: { name: string } }>('POST', '/supervisor', request)
  const whole = 'All keys are fully replicated'

  const fill = async () => {
    const startedAt = performance.now()
    let failed = 0
    for (let first = 1; first <= entriesToFill; first += entriesAtOnce) {
      const commands = Array.from({ length: entriesAtOnce }, (_, at) => {
        const key = `key:${first + at}`
        return { type: 'set', key, value: `This is the value of ${key}.` }
      })
      const { outcomes } = await live.ask<{ outcomes: { status: number }[] }>('POST', '/v1/caches/default/batch', {
        commands,
      })
      failed += outcomes.filter(({ status }) => status >= 400).length
    }
    addLogLine(
      `Stored ${countText(entriesToFill - failed)} keys in ${secondsText(performance.now() - startedAt)}; ${failed} failed.`,
    )
  }
  const kill = async (node: string) => {
    addLogLine(`Killed ${node} with SIGKILL.`)
    expect(
      ({ nodes }) => nodes.some(({ name, status }) => name === node && status === 'dead'),
      (after) => `The other nodes detected that ${node} is down after ${after}.`,
    )
    expect(
      (fleet) => fleet.nodes.some(({ name, status }) => name === node && status === 'dead') && isFullyReplicated(fleet),
      (after) => `${whole} again after ${after}.`,
    )
    await supervise({ action: 'kill', node, signal: 'SIGKILL' })
  }
  const start = async (request: object) => {
    const { node } = await supervise(request)
    addLogLine(`Started ${node.name}.`)
    const isAlive = ({ nodes }: FleetSnapshot) =>
      nodes.some(({ name, status }) => name === node.name && status === 'alive')
    expect(isAlive, (after) => `${node.name} joined the fleet after ${after}.`)
    expect(
      (fleet) => isAlive(fleet) && isFullyReplicated(fleet),
      (after) => `${whole}, and rebalancing to ${node.name} finished after ${after}.`,
    )
  }

  const act = (text: string, task: () => Promise<void>, attributes = {}) => {
    const button = el('button', { ...attributes, click: () => run(button, task) }, text)
    button.disabled = !live.canChange
    return button
  }
  const nodes = new Table<NodeSnapshot>({
    label: 'Nodes',
    keyOf: ({ name }) => name,
    columns: [
      ...nodeColumns(live),
      numberColumn('Keys', ({ figures }) => figures?.entries),
      {
        title: 'Distribution',
        class: 'wide optional',
        create: () => el('i', { class: 'bar', 'aria-hidden': 'true' }),
        update: (cell, { name, figures }) => {
          const { style } = cell.firstChild as HTMLElement
          style.background = live.colours.of(name)
          style.width = `${(100 * (figures?.entries ?? 0)) / Math.max(1, fullest)}%`
        },
      },
      numberColumn('Replicas', ({ figures }) => figures?.replicas, countText, 'optional'),
      {
        title: 'Action',
        class: 'number',
        update: (cell, { name, isOnRing, status }) => {
          const verb = status === 'joining' || (isOnRing && status !== 'unreachable') ? 'Kill' : 'Start'
          const task = () => (verb === 'Kill' ? kill(name) : start({ action: 'start', node: name }))
          if (cell.textContent !== verb) cell.replaceChildren(act(verb, task, { 'aria-label': `${verb} ${name}` }))
        },
      },
    ],
  })
  let fullest = 0

  return {
    element: el(
      'section',
      {},
      el('h2', {}, 'Try a failover'),
      el(
        'p',
        {},
        'Write some keys, kill a node, and watch the other nodes take over its keys. Then restart it, or add another node.',
      ),
      el(
        'div',
        { class: 'row' },
        act(`Write ${countText(entriesToFill)} keys`, fill, { class: 'main' }),
        act('Add a node', () => start({ action: 'add' })),
      ),
      total,
      nodes.element,
      log,
    ),
    update: (fleet) => {
      fullest = Math.max(...fleet.nodes.map(({ figures }) => figures?.entries ?? 0))
      const keys = metricSumOf(fleet.nodes, ({ entries }) => entries)
      const copies = metricSumOf(fleet.nodes, ({ replicas }) => replicas)
      setText(total, `${countText(keys)} keys, plus ${countText(copies)} replicas on other nodes`)
      nodes.update(fleet.nodes)
      const seen = awaited.filter(({ isSeen }) => isSeen(fleet))
      awaited = awaited.filter((each) => !seen.includes(each))
      for (const { since, text } of seen) addLogLine(text(secondsText(performance.now() - since)))
    },
  }
}

function isFullyReplicated({ nodes, ring }: FleetSnapshot): boolean {
  return (
    ring !== undefined &&
    metricSumOf(
      nodes,
      ({ missing, moving, underReplicatedEntries = 0 }) => missing + moving + underReplicatedEntries,
    ) === 0
  )
}
