/**
 * Indents JSON for the console's editor. Only the whitespace between tokens changes. Parsing and serializing the value
 * would round large numbers, reorder or drop fields, and rewrite escapes.
 */

/** Longer or deeper JSON is shown as it is stored, because indenting multiplies its size. */
export const formattedCharsMax = 262_144
export const formattedDepthMax = 32

export interface FormattedJson {
  readonly text: string
  /** Converts an edit of `text` back to the stored value's layout. Text that is not JSON is returned unchanged. */
  readonly restore: (edited: string) => string
}

/**
 * Indents a JSON object or array that is stored on one line. Returns undefined for any other text, and for JSON whose
 * whitespace could not be restored exactly.
 */
export function formatJson(stored: string): FormattedJson | undefined {
  const tokens = stored.length <= formattedCharsMax ? tokensOf(stored) : undefined
  if (tokens === undefined || tokens.length <= 2) return undefined
  // Go's encoder appends a line feed, and Python's writes a space after each comma and colon.
  const end = stored.slice(stored.trimEnd().length)
  const space = ['', ' '].find((candidate) => oneLine(tokens, candidate) + end === stored)
  const text = indented(tokens)
  if (space === undefined || text === undefined) return undefined
  return {
    text,
    restore: (edited) => {
      const editedTokens = tokensOf(edited)
      return editedTokens === undefined ? edited : oneLine(editedTokens, space) + end
    },
  }
}

/** Returns whether a content type promises JSON. */
export function isJsonType(contentType: string): boolean {
  return /^\s*(application\/|[^;]*\+)json\s*(;|$)/i.test(contentType)
}

/** Returns why an edit is not JSON, if the stored text is a JSON object or array, and otherwise undefined. */
export function brokenJsonReason(stored: string, edited: string): string | undefined {
  return /^\s*[{[]/.test(stored) && syntaxErrorOf(stored) === undefined ? syntaxErrorOf(edited) : undefined
}

function syntaxErrorOf(text: string): string | undefined {
  try {
    JSON.parse(text)
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}

function tokensOf(text: string): readonly string[] | undefined {
  try {
    JSON.parse(text)
    return text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:]+/g) ?? undefined
  } catch {
    return undefined
  }
}

function oneLine(tokens: readonly string[], space: string): string {
  return tokens.map((token) => (token === ',' || token === ':' ? token + space : token)).join('')
}

function indented(tokens: readonly string[]): string | undefined {
  let text = ''
  let depth = 0
  let previous = ''
  for (const token of tokens) {
    const isFirst = previous === '{' || previous === '['
    const isClosing = token === '}' || token === ']'
    depth += Number(isFirst) - Number(isClosing)
    if (depth > formattedDepthMax) return undefined
    if (previous === ',' || isFirst !== isClosing) text += `\n${'  '.repeat(depth)}`
    text += token === ':' ? ': ' : token
    previous = token
  }
  return text
}
