const harmful = /["\p{Cc}\p{Cf}\u2028\u2029]/u
const harmfulAll = /[\p{Cc}\p{Cf}\u2028\u2029]/gu

/**
 * Returns a key in a form that is safe to print. A key that contains quotes, line breaks or control characters is
 * printed as a JSON string, so that it cannot control the terminal or break line-based tools.
 */
export function printable(key: string): string {
  if (!harmful.test(key)) return key
  // JSON.stringify leaves some control and formatting characters unescaped, so escape those here.
  return JSON.stringify(key).replace(harmfulAll, (character) =>
    [...Array(character.length).keys()]
      .map((at) => `\\u${character.charCodeAt(at).toString(16).padStart(4, '0')}`)
      .join(''),
  )
}
