/**
 * Terminal output: colours, the progress bar, escaping of keys and writing with backpressure. Colours are used only on
 * a terminal and without NO_COLOR, and never carry information that the text lacks.
 */
import type { Writable } from 'node:stream'
import { styleText } from 'node:util'
import type { Status } from '@ringhold/sdk/membership'

type Style = Parameters<typeof styleText>[0]

const styles: Record<Status | 'unreachable', Style> = {
  joining: 'yellow',
  alive: 'green',
  suspect: 'yellow',
  leaving: 'yellow',
  dead: 'red',
  left: 'gray',
  unreachable: 'red',
}

export type Painter = (style: Style, text: string) => string

/** Returns a function that colours text if the given stream supports colours. */
export function painterFor(stream: Writable): Painter {
  return (style, text) => styleText(style, text, { stream })
}

/** Returns a member's status, coloured for display in a table. */
export function statusCell(paint: Painter, status: Status | 'unreachable'): string {
  return paint(styles[status], status)
}
