/**
 * Renders plain-text tables without borders. Each column is as wide as its widest cell, columns are separated by two
 * spaces, and numbers are right-aligned.
 *
 *      NODE    STATUS  ENTRIES
 *      node-1  alive     1,003
 *      node-2  dead          -
 */
import { stripVTControlCharacters } from 'node:util'
import { eastAsianWidth } from 'get-east-asian-width'
import { escapedText, unicodeEscapeOf } from './escaping.ts'

export interface Column {
  readonly title: string
  /** Alignment of the column's cells. Defaults to 'left'. */
  readonly align?: 'left' | 'right'
}

const gap = '  '
/** An emoji with a variation selector or a skin tone, which takes two cells together. */
const emoji = /\p{Emoji}\ufe0f|\p{Emoji_Modifier_Base}\p{Emoji_Modifier}/gu
/** Combining marks, formatting characters, and the vowels and final consonants of decomposed Hangul. */
const zeroWidth = /[\p{Mn}\p{Me}\p{Cf}\u1160-\u11ff]/gu

/** Renders a table with a header row. Missing cells are left empty, and colour codes do not count towards the width. */
export function tableOf(columns: readonly Column[], rows: readonly (readonly string[])[]): string {
  const lines = [columns.map(({ title }) => title), ...rows.map((row) => row.map(onOneLine))]
  const widths = columns.map((_, at) => lines.reduce((width, line) => Math.max(width, widthOf(line[at] ?? '')), 0))
  return lines.map((line) => layOut(line, columns, widths)).join('\n')
}

function onOneLine(cell: string): string {
  return cell.replaceAll('\n', unicodeEscapeOf)
}

function layOut(line: readonly string[], columns: readonly Column[], widths: readonly number[]): string {
  const cells = columns.map(({ align = 'left' }, at) => {
    const cell = line[at] ?? ''
    const padding = ' '.repeat((widths[at] as number) - widthOf(cell))
    return align === 'right' ? padding + cell : cell + padding
  })
  return cells.join(gap).trimEnd()
}

/** Returns the number of terminal cells that a table cell takes. */
function widthOf(cell: string): number {
  const text = stripVTControlCharacters(escapedText(cell))
  if (/^[ -~]*$/.test(text)) return text.length
  const visible = text.replace(emoji, '  ').replace(zeroWidth, '')
  return [...visible].reduce((width, character) => width + eastAsianWidth(character.codePointAt(0) as number), 0)
}
