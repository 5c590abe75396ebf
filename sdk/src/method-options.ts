/**
 * The options that each of a cache's basic methods uses, and what happens to the others. Programs share one options
 * object between methods, so an option of another method is refused only if it would narrow a selection of keys.
 */
import { isUnset, noOptions, sharedNames, stalePeriodNames as stalePeriods } from './call-options.ts'
import type { Events } from './events.ts'
import { badOption } from './protocol/bad-option.ts'
import { RingholdError } from './protocol/index.ts'

const call = ['timeoutMs', 'signal', 'failOpen']
const conditions = ['ifAbsent', 'ifPresent', 'ifVersion']
const write = [...call, 'ack', 'minCopies', ...conditions]
const attributes = ['ttlMs', 'tags', 'contentType']
const selections = ['tags', 'contentType', ...conditions]

interface Rule {
  readonly own: ReadonlySet<string>
  /** The shared options whose neglect would surprise the caller, and the cure. */
  readonly surprises: readonly string[]
  readonly cure: string
}

const ruleOf = (own: string[], surprises: string[] = [], cure = ''): Rule => ({ own: new Set(own), surprises, cure })
const keepsTags = 'The entry keeps its tags; use `set` or `update` to change them.'

const rules = {
  get: ruleOf(call),
  has: ruleOf(call),
  lookup: ruleOf(call),
  exportEntry: ruleOf(call),
  getEntry: ruleOf([...call, 'node']),
  getBytes: ruleOf([...call, 'node']),
  getMany: ruleOf([...call, 'onProgress']),
  set: ruleOf([...write, ...attributes, ...stalePeriods]),
  setMany: ruleOf([...write, ...attributes, ...stalePeriods, 'onProgress']),
  update: ruleOf([...call, 'minCopies', ...attributes]),
  importEntry: ruleOf(write, [...attributes, ...stalePeriods], 'Change the entry instead.'),
  delete: ruleOf(write),
  deleteMany: ruleOf([...write, 'onProgress']),
  markStale: ruleOf(
    call,
    [...conditions, ...attributes, ...stalePeriods, 'minCopies'],
    'It invalidates whatever the key holds.',
  ),
  take: ruleOf(write),
  touch: ruleOf([...write, 'ttlMs'], ['tags'], keepsTags),
  getAndTouch: ruleOf([...write, 'ttlMs'], ['tags'], keepsTags),
  keys: ruleOf([...call, 'prefix', 'includeStale']),
  entries: ruleOf([...call, 'prefix']),
  count: ruleOf([...call, 'prefix']),
  clear: ruleOf([...call, 'prefix'], ['minCopies'], 'It reaches every node that is up.'),
  invalidateTag: ruleOf(call, [...conditions, 'minCopies'], 'It deletes every entry that has the tag.'),
}

export type Method = keyof typeof rules

/** Throws RINGHOLD_BAD_OPTION for an option that a method refuses, and warns once of each that it ignores. */
export function checkOptions(
  method: Method,
  given: unknown,
  events: Pick<Events, 'warn'>,
  inherited: object = noOptions,
): void {
  if (given === noOptions) return
  const { own, surprises, cure } = rules[method]
  const warn = (name: string, text: string) => events.warn('RINGHOLD_OPTION_IGNORED', text, `${method} ${name}`)
  if (own.has('prefix') && !isOptionsObject(given))
    throw badOption(`\`${method}\` takes an object like { prefix: 'user:' }, and no pattern, list or function`)
  if (typeof given !== 'object' || given === null) {
    const example = own.has('ttlMs') ? 'ttlMs: 60000' : 'timeoutMs: 500'
    throw badOption(`the options of \`${method}\` must be an object like { ${example} }, not ${String(given)}`)
  }
  const options = given as Readonly<Record<string, unknown>>
  for (const name in options) {
    if (own.has(name)) {
      if (name === 'ifVersion' && isUnconditional(options) && isUnconditional({ ...inherited }))
        throw new RingholdError('RINGHOLD_BAD_OPTION', {
          detail: `\`${method}\` got \`ifVersion: undefined\`, which would not protect another client's value`,
          advice: 'After a miss, pass `ifAbsent: true`, or use `update`. For no condition, leave `ifVersion` out.',
        })
    } else if (!sharedNames.has(name) && !isUnset(options, name))
      throw badOption(`unknown option \`${name}\` for \`${method}\`; valid options are ${[...own].join(', ')}`)
    else if (own.has('prefix') && narrows(name, options[name])) throw selectionError(method, name)
    else if (options[name] === undefined || options[name] === false) continue
    else if (surprises.includes(name)) warn(name, `\`${method}\` ignores the option \`${name}\`. ${cure}`)
  }
}

/** Returns whether an option asks for only some entries. Undefined tags do, because they come from an unset variable. */
function narrows(name: string, value: unknown): boolean {
  return name === 'tags' || (selections.includes(name) && value !== undefined && value !== false)
}

function selectionError(method: Method, name: string): RingholdError {
  const outcome = method === 'clear' ? ', so nothing was deleted' : ''
  const byTag = name === 'tags' ? ', or `invalidateTag` to delete the entries that have a tag' : ''
  return badOption(`\`${method}\` cannot select entries by \`${name}\`${outcome}; use \`prefix\`${byTag}`)
}

function isOptionsObject(given: unknown): boolean {
  return Object.prototype.toString.call(given) === '[object Object]' && !(Symbol.iterator in (given as object))
}

function isUnconditional({ ifVersion, ifAbsent, ifPresent }: Readonly<Record<string, unknown>>): boolean {
  return ifVersion === undefined && !ifAbsent && !ifPresent
}
