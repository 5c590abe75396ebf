/**
 * Checks the tags of `typedJson` before the console saves a value. The SDK's decoder accepts dates such as
 * 31 February, and its errors do not say which form a tag needs.
 */
import { badEdit } from './value-text.ts'

/** An ISO 8601 date, or a time with its zone. `Date` guesses at other forms, and readers in other languages reject them. */
const isoDate = /^((?:\d{4}|[+-]\d{6})-\d\d-\d\d)(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/

type Rule = readonly [expected: string, isValid: (content: unknown) => boolean]

const base64: Rule = [
  'base64 with padding',
  (text) => typeof text === 'string' && Buffer.from(text, 'base64').toString('base64') === text,
]
const rules: Readonly<Record<string, Rule>> = {
  $date: ['a date such as "2027-01-31T12:00:00.000Z"', (text) => text === null || isDate(text)],
  $bigint: ['an integer in quotes', (text) => typeof text === 'string' && /^-?\d+$/.test(text)],
  $number: ['"NaN", "Infinity" or "-Infinity"', (text) => typeof text === 'string' && String(Number(text)) === text],
  $map: [
    'an array of pairs',
    (pairs) => Array.isArray(pairs) && pairs.every((pair) => Array.isArray(pair) && pair.length === 2),
  ],
  $set: ['an array', Array.isArray],
  $object: ['an object', (fields) => typeof fields === 'object' && fields !== null],
  $Buffer: base64,
}

/** Rejects with RINGHOLD_BAD_REQUEST if valid JSON of the type `typedJson` has a tag that the SDK would misread. */
export async function checkTypedTags(value: Uint8Array, contentType: string): Promise<void> {
  // The import is lazy, because it would slow down the start of every command.
  const { typedJson } = await import('@ringhold/sdk')
  if (contentType !== typedJson.contentType) return
  try {
    checkTags(JSON.parse(Buffer.from(value).toString()))
    typedJson.decode(value)
  } catch (error) {
    throw badEdit(`the value has a tag that the SDK cannot read: ${(error as Error).message}`)
  }
}

function checkTags(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  const fields = Object.entries(value)
  const [name = '', content] = fields.length === 1 ? (fields[0] ?? []) : []
  const rule = /^\$(Big)?(Int|Uint|Float)\d+\w*Array$/.test(name)
    ? base64
    : name.startsWith('$')
      ? rules[name]
      : undefined
  if (rule && !rule[1](content))
    throw new Error(`${name} must be ${rule[0]}, not ${JSON.stringify(content).slice(0, 64)}`)
  for (const member of Object.values(name === '$object' ? content : value)) checkTags(member)
}

function isDate(text: unknown): boolean {
  const day = typeof text === 'string' ? isoDate.exec(text)?.[1] : undefined
  if (day === undefined || Number.isNaN(Date.parse(text as string))) return false
  // `Date` turns 31 February into a day in March.
  return new Date(`${day}T00:00Z`).toISOString().startsWith(day)
}
