/**
 * Examines the body of a deleting request whose route takes none. Clients put a prefix or a condition there by mistake,
 * as JSON or as a form, and the request would then delete more than they asked for.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyRequest } from 'fastify'
import { decodeText } from '../../config/text-file.ts'
import { quoted } from '../../net/validation-errors.ts'
import type { Destruction } from '../schema.ts'
import { conditionHeaders } from './unused-headers.ts'

/** A longer body is only searched for names, because parsing it would block the node. */
export const parsedCharsMax = 16_384

const conditions = 'if[-_]?(?:match|none[-_]?match|version|absent)|(?:ringhold[-_]?)?lease'
const prefixes =
  '(?:[a-z]{1,12}[-_]?)?(?:prefix(?:es)?|patterns?|(?:start|begin)s?[-_]?with)|match|glob|regex|filter|keys?'
const selections = [
  '(?:[a-z]{1,12}[-_]?)?(?:ids|keys)|(?:cache[-_]?)?(?:key|tags?)|namespaces?|names|entries|items|paths|urls',
  'query|search|selector|where|suffix|contains|ends?[-_]?with|older[-_]?than|only|except|exclude|keep|dry[-_]?run',
].join('|')
/** The names of the fields that would spare some of the entries in each scope. */
const narrowingNames: Readonly<Record<Destruction['scope'], string>> = {
  key: conditions,
  tags: `${conditions}|${prefixes}|cache`,
  cache: `${conditions}|${prefixes}|cache|${selections}`,
}

type Field = readonly [name: string, value: unknown]

/** Returns whether a body asks for anything. Throws RINGHOLD_BAD_REQUEST if ignoring it would delete too much. */
export function checkUnusedBody(request: FastifyRequest, bytes: Uint8Array, scope: Destruction['scope']): boolean {
  const text = decodeText(bytes).trim()
  if (/^(\{\s*\}|\[\s*\]|null|""|)$/.test(text)) return false
  const names = narrowingNames[scope]
  const fields = fieldsOf(text)
  // In any other format, punctuation distinguishes the name of a field from a word of a sentence.
  const name =
    fields === undefined
      ? new RegExp(String.raw`\b(${names})(?:["'\\[>%]|\s{0,8}[:=])`, 'i').exec(text)?.[1]
      : narrowingNameIn(fields, names, request)
  const isBareSelection = scope === 'cache' && !('prefix' in (request.query as object)) && looksLikeKeys(text, fields)
  if (name === undefined && !isBareSelection) return true
  throw tooBroad(name === undefined ? 'the body' : `the body field ${quoted(name)}`, scope)
}

/** Returns whether a body reads as a prefix or as keys, rather than as a document, a remark or a word for all keys. */
function looksLikeKeys(text: string, fields: readonly Field[] | undefined): boolean {
  // Beside other fields, an "id" usually identifies the request or its sender.
  if (fields !== undefined) return fields.map(([name]) => name).join('') === 'id'
  const start = text.slice(0, parsedCharsMax)
  if (/^(\{\s*"|<|--)|^"?(\*|all|clear|flush|purge|true|undefined|\[object Object\])"?$/i.test(start)) return false
  const isSentence = /(^"?| )\p{L}+ \p{L}/u.test(start) && !/^\[|\*|\p{L}:(\S|$)/u.test(start)
  return !isSentence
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

/** Returns the first of `names` that a field sets, unless the URL or a header says the same. */
function narrowingNameIn(fields: readonly Field[], names: string, request: FastifyRequest): string | undefined {
  const { headers, params, query } = request
  const isNarrowing = new RegExp(`^(?:${names})$`, 'i')
  const plain = (name: string): string => name.toLowerCase().replace(/ringhold|[-_]/g, '')
  // Only conditions are read from headers.
  const given = [
    ...conditionHeaders.map((name): Field => [name, headers[name]]),
    ...Object.entries({ ...(params as object), ...(query as object) }),
  ]
  const taken = new Map(given.map(([name, text]) => [plain(name), text]))
  // A client may encode its arguments twice, as in data={"prefix":"user:"}.
  const wrapped = fields.flatMap(([, value]) => (typeof value === 'string' && fieldsOf(value)) || [])
  return [...fields, ...wrapped].find(([name, value]) => {
    if (value === null || value === false || !isNarrowing.test(name)) return false
    return typeof value === 'object' || taken.get(plain(name)) !== String(value)
  })?.[0]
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
