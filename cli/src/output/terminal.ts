/**
 * Terminal output: colours, the progress bar, escaping of keys and writing with backpressure. Colours are used only on
 * a terminal and without NO_COLOR, and never carry information that the text lacks.
 */

import { once } from 'node:events'
import type { Writable } from 'node:stream'
import { styleText } from 'node:util'
import type { Status } from '@ringhold/sdk/internal/membership'
import { SingleBar } from 'cli-progress'
import { isTerminal, trusted, unescaped, unicodeEscapeOf } from './escaping.ts'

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
  // Exempt only the colour codes from the escaping of control characters, and not the text between them.
  return (style, text) => {
    const [open = '', close = ''] = styleText(style, '|', { stream: unescaped(stream) }).split('|')
    return trusted(open) + text + trusted(close)
  }
}

/** Returns a member's status, coloured for display in a table. */
export function statusCell(paint: Painter, status: Status | 'unreachable'): string {
  return paint(styles[status], status)
}

const harmful = /["\p{Cc}\p{Cf}\u2028\u2029]/u
const harmfulAll = /[\p{Cc}\p{Cf}\u2028\u2029]/gu

/**
 * Returns a key in a form that is safe to print. A key that contains quotes, line breaks or control characters is
 * printed as a JSON string, so that it cannot control the terminal or break line-based tools.
 */
export function printable(key: string): string {
  if (!harmful.test(key)) return key
  // JSON.stringify leaves some control and formatting characters unescaped, so escape those here.
  return JSON.stringify(key).replace(harmfulAll, unicodeEscapeOf)
}

/** The parts of a command's context that decide where and how progress is shown. */
interface ProgressOutput {
  readonly format: string
  readonly terminal: { readonly stderr: Writable }
}

/** Starts a progress bar on stderr. Returns undefined with `--json`, or if stderr is not a terminal. */
export function progressBar(
  { format, terminal }: ProgressOutput,
  total: number,
  layout = '{bar} {value}/{total}',
): SingleBar | undefined {
  const { stderr } = terminal
  if (format === 'json' || !isTerminal(stderr)) return undefined
  const bar = new SingleBar({
    format: layout,
    stream: unescaped(stderr) as NodeJS.WriteStream,
    clearOnComplete: true,
  })
  bar.start(total, 0)
  return bar
}

const barEveryMs = 200
const progressLineEveryMs = 5_000

/**
 * Runs a long task and shows its progress on stderr: as a bar on a terminal, otherwise as a line every few seconds, and
 * not at all with `--json`. `state` returns the work done so far and an estimate of the total.
 */
export async function withProgress<T>(
  context: ProgressOutput,
  { label, state }: { readonly label: string; readonly state: () => readonly [done: number, total: number] },
  task: () => Promise<T>,
): Promise<T> {
  if (context.format === 'json') return task()
  const bar = progressBar(context, 100, `${label} {bar} {value} %`)
  const show = () => {
    const [done, total] = state()
    const percent = Math.floor((100 * done) / Math.max(done, total, 1))
    if (bar) bar.update(percent)
    else context.terminal.stderr.write(`${label}: ${percent} %\n`)
  }
  const timer = setInterval(show, bar ? barEveryMs : progressLineEveryMs)
  try {
    return await task()
  } finally {
    clearInterval(timer)
    bar?.stop()
  }
}

/**
 * Writes text to a stream and waits for it to drain if its buffer is full, so that large output does not pile up in
 * memory. Rejects with `OutputEnded` if the stream fails. The command then ends quietly, so use this function only in a
 * command whose result is its output.
 */
export async function writeTo(stream: Writable, text: string): Promise<void> {
  if (stream.write(text)) return
  await once(stream, 'drain').catch((cause: unknown) => {
    throw new OutputEnded('the output stream has failed', { cause })
  })
}

/** Stops a command whose output can no longer be written. */
export class OutputEnded extends Error {}
