/** Finds what `JSON.parse` drops from a text: the source of each value, repeated fields, and the digits of numbers. */

/** The field names and array indexes that lead to a value. */
export type JsonPath = readonly (string | number)[]

/** Values are visited down to this depth. Valid settings and requests are flatter, except inside stored values. */
export const jsonDepthMax = 8

export interface JsonVisitor {
  /** Called for each value. `isRepeated` means that an earlier field of its object has the same name. */
  readonly visit: (path: JsonPath, source: string, isRepeated: boolean) => void
  /** Returns whether to skip the contents of an object or array. Default: none is skipped. */
  readonly isOpaque?: (path: JsonPath) => boolean
}

/** Visits the values inside a text, which must be valid JSON. A path is valid only during its call. */
export function walkJson(text: string, { visit, isOpaque }: JsonVisitor): void {
  const path: (string | number)[] = []
  const open: { readonly names: Set<string | number> | undefined; valueFrom: number }[] = []
  let skippedDepth = 0
  for (let at = 0; at < text.length; at++) {
    const character = text[at]
    if (character === '"') at = closingQuoteAt(text, at)
    else if (character === '{' || character === '[') {
      if (skippedDepth > 0 || path.length === jsonDepthMax || isOpaque?.(path)) skippedDepth++
      else {
        open.push({ names: character === '{' ? new Set() : undefined, valueFrom: at + 1 })
        path.push(0)
      }
    } else if (skippedDepth > 0) {
      if (character === '}' || character === ']') skippedDepth--
    } else if (character === ':' || character === ',' || character === '}' || character === ']') {
      const last = open.length - 1
      const parent = open[last] as (typeof open)[number]
      const source = text.slice(parent.valueFrom, at).trim()
      parent.valueFrom = at + 1
      if (character === ':') {
        path[last] = source.includes('\\') ? JSON.parse(source) : source.slice(1, -1)
        continue
      }
      const name = path[last] as string | number
      if (source !== '') visit(path, source, parent.names?.has(name) === true)
      if (character !== ',') {
        open.pop()
        path.pop()
      } else if (typeof name === 'number') path[last] = name + 1
      else parent.names?.add(name)
    }
  }
}

/** Returns whether the source of a value is a number that is another decimal once it has been parsed and printed. */
export function isRounded(source: string): boolean {
  // A double keeps 15 digits, unless an exponent takes it out of range.
  if (!/^-?\d(?:[\d.]{15}|[\d.]*e)/i.test(source)) return false
  return significantDigitsOf(source) !== significantDigitsOf(String(Number(source)))
}

/** Formats a path as in `commands[1].type`. */
export function pathText(path: JsonPath): string {
  return path.map((step, at) => (typeof step === 'number' ? `[${step}]` : at === 0 ? step : `.${step}`)).join('')
}

function significantDigitsOf(number: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ''))?.[0]
}

function closingQuoteAt(text: string, openingAt: number): number {
  let at = openingAt + 1
  while (text[at] !== '"') at += text[at] === '\\' ? 2 : 1
  return at
}
