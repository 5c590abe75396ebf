/**
 * Shows the name of a key, a tag or an element so that different names look different, and reads that form back. The
 * nodes store a byte of a binary key as the private-use character U+F700 + byte, which is shown as that byte.
 */

const byteBase = 0xf700
const escapeTail = String.raw`x[\da-fA-F]{2}|u[\da-fA-F]{4}`
const escapes = new RegExp(String.raw`\\(?:${escapeTail})`, 'g')
const unclear = [
  // These characters are invisible, reorder the text, or have no glyph.
  String.raw`[\p{Cc}\p{Cf}\p{Cs}\p{Co}\p{Default_Ignorable_Code_Point}\u2800]`,
  // Only a single ordinary space between other characters can be told from the rest.
  String.raw`(?! )\s|(?<!\S) | (?!\S)`,
  // This backslash would look like the start of an escape.
  String.raw`\\(?=${escapeTail})`,
].join('|')
const unclearInComposed = new RegExp(unclear, 'gu')
const unclearInDecomposed = new RegExp(String.raw`${unclear}|\p{M}`, 'gu')

/** Returns a name with its unclear characters as `\u00a0`, and the bytes of a binary name as `\xff`. */
export function nameText(name: string): string {
  // A letter with a combining accent looks like the single character that most keyboards give.
  return name.replace(name === name.normalize() ? unclearInComposed : unclearInDecomposed, (character) =>
    character.split('').map(escapeOf).join(''),
  )
}

/** Reverses `nameText`. Any other backslash stands for itself. */
export function nameOfText(text: string): string {
  return text.replace(escapes, (escaped) => {
    const code = Number.parseInt(escaped.slice(2), 16)
    return String.fromCharCode(escaped[1] === 'x' && code >= 0x80 ? byteBase + code : code)
  })
}

function escapeOf(unit: string): string {
  const code = unit.charCodeAt(0)
  const isByte = code >= byteBase + 0x80 && code <= byteBase + 0xff
  return isByte ? `\\x${(code - byteBase).toString(16)}` : `\\u${code.toString(16).padStart(4, '0')}`
}
