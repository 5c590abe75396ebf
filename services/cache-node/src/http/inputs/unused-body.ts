/**
 * Examines the body of a deleting request whose route takes none. Clients put a prefix or a condition there by mistake,
 * as JSON or as a form, and the request would then delete more than they asked for.
 */
import { RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyRequest } from 'fastify'
import { decodeText } from '../../config/text-file.ts'
import { quoted } from '../../net/validation-errors.ts'
import type { Destruction } from '../schema.ts'

/** A longer body is only searched for names, because parsing it would block the node. */
export const parsedCharsMax = 16_384

const conditions = 'if[-_]?(?:match|none[-_]?match|version|absent)|(?:ringhold[-_]?)?lease'
const prefixes = '(?:key[-_]?)?(?:prefix(?:es)?|patterns?)|starts?[-_]?with|match|glob|regex|filter|keys?'
/** The names of the fields that would spare some of the entries in each scope. */
const narrowingNames: Readonly<Record<Destruction['scope'], string>> = {
  key: conditions,
  tags: `${conditions}|${prefixes}|cache`,
  cache: `${conditions}|${prefixes}|cache|namespace|(?:cache[-_]?)?tags?`,
}

type Field = readonly [name: string, value: unknown]

/** Returns whether a body asks for anything. Throws RINGHOLD_BAD_REQUEST if ignoring it would delete too much. */
export function checkUnusedBody(request: FastifyRequest, bytes: Uint8Array, scope: Destruction['scope']): boolean {
  const text = decodeText(bytes).trim()
  if (/^(\{\s*\}|null|""|)$/.test(text)) return false
  const names = narrowingNames[scope]
  const isNarrowing = new RegExp(`^(?:${names})$`, 'i')
  const fields = fieldsOf(text)
  const name =
    fields === undefined
      ? new RegExp(`\\b(${names})\\b`, 'i').exec(text)?.[1]
      : fields.find((field) => isNarrowing.test(field[0]) && field[1] !== null && !isRedundant(request, field))?.[0]
  // A bare text or list can only be meant as a prefix or as keys.
  const isBareSelection = fields === undefined && scope === 'cache' && !('prefix' in (request.query as object))
  if (name === undefined && !isBareSelection) return true
  throw tooBroad(name === undefined ? 'the body' : `the body field ${quoted(name)}`, scope)
}

const cures: Readonly<Record<Destruction['scope'], string>> = {
  key: 'Send a condition as the header If-Match, If-None-Match or ringhold-lease. In a batch, give each command its own "ifMatch" or "ifNoneMatch".',
  tags: 'Remove it to delete all entries with these tags, or delete single keys.',
  cache: 'Select keys in the URL, as in ?prefix=user:, or remove it to delete all keys.',
}

/** Returns the error for a prefix or a condition in a place where its route does not read it. */
export function tooBroad(part: string, scope: Destruction['scope']): RingholdError {
  const detail = `this route does not take ${part}, and ignoring it could delete or overwrite more than was asked`
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail, advice: cures[scope] })
}

/** Returns whether the URL or a header says the same as a field. */
function isRedundant({ headers, params, query }: FastifyRequest, [name, value]: Field): boolean {
  const plain = (text: string): string => text.toLowerCase().replace(/ringhold|[-_]/g, '')
  const taken = Object.entries({ ...headers, ...(params as object), ...(query as object) })
  return (
    typeof value !== 'object' && taken.some(([other, text]) => plain(other) === plain(name) && text === String(value))
  )
}

/** Returns the fields of a form, or of a JSON object at any depth. Returns undefined for any other text. */
function fieldsOf(text: string): Field[] | undefined {
  if (text.length > parsedCharsMax) return undefined
  if (/^[\w-]+=[^&\n]*(&[\w-]+=[^&\n]*)*$/.test(text)) return [...new URLSearchParams(text)]
  if (!text.startsWith('{')) return undefined
  const fields: Field[] = []
  try {
    JSON.parse(text, (name, value) => {
      fields.push([name, value])
      return value
    })
    return fields
  } catch {
    return undefined
  }
}
