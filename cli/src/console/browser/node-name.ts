/** Renders a node's name, colour and status in the same way in all views. */
import type { NodeSnapshot } from '../fleet-snapshot.ts'
import { el } from './elements.ts'
import type { Live } from './live.ts'
import type { TableColumn } from './table.ts'

/** A node's name and status. Only the supervisor of a local fleet knows a node that is `starting` or `stopped`. */
export interface NodeState extends Pick<NodeSnapshot, 'name' | 'silence'> {
  readonly status: NodeSnapshot['status'] | 'starting' | 'stopped'
}

/** Creates an element with a node's colour dot and name. */
export function nodeName(live: Live, name: string): HTMLElement {
  const dot = el('i', { class: 'dot', 'aria-hidden': 'true' })
  dot.style.background = live.colours.of(name)
  return el('span', { class: 'node' }, dot, name)
}

/** Creates a node label with a border, for use inside a sentence. */
export function chip(live: Live, name: string): HTMLElement {
  const element = nodeName(live, name)
  element.classList.add('chip')
  return element
}

/** Shows a node's status in a table cell, with the reason for a failed request as its tooltip. */
export function showStatus(cell: HTMLElement, { status, silence }: NodeState): void {
  if (cell.textContent !== status) cell.replaceChildren(el('span', { class: 'status', 'data-status': status }, status))
  cell.title = silence ?? ''
}

/** Returns the first two columns of a table of nodes: the name and the status. */
export function nodeColumns(live: Live): TableColumn<NodeState>[] {
  return [
    { title: 'Node', value: ({ name }) => name, create: ({ name }) => nodeName(live, name) },
    { title: 'Status', value: ({ status }) => status, update: showStatus },
  ]
}
