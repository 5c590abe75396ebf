/** Validates the arguments with which an adapter is created, so that no option is ignored silently. */
import { clientOptionNames } from '../options.ts'
import { badOption } from '../protocol/bad-option.ts'

export interface OptionRule {
  /** Completes the sentence "The option must be …". */
  readonly expected: string
  accepts(value: unknown): boolean
}

export interface OptionTable {
  /** The function that takes the options. */
  readonly subject: string
  readonly rules: Readonly<Record<string, OptionRule>>
  /** What to do instead of passing an option, such as one of the library that the adapter replaces. */
  readonly advice?: Readonly<Record<string, string>>
}

export const aString: OptionRule = { expected: 'a string', accepts: (value) => typeof value === 'string' }

export const aFunction: OptionRule = { expected: 'a function', accepts: (value) => typeof value === 'function' }

export const aCache: OptionRule = {
  expected: "a cache handle, such as `client.cache('name')`",
  accepts: (value) => typeof (value as { getEntry?: unknown } | undefined)?.getEntry === 'function',
}

export const aClient: OptionRule = {
  expected: 'a client from `new Ringhold` or `Ringhold.connect`',
  accepts: (value) => typeof (value as { cache?: unknown } | undefined)?.cache === 'function',
}

/** Returns the rule of a duration in milliseconds. */
export function aDuration(maxMs = Number.POSITIVE_INFINITY): OptionRule {
  return {
    expected: `a positive number of milliseconds${Number.isFinite(maxMs) ? ` up to ${maxMs}` : ''}`,
    accepts: (value) => typeof value === 'number' && value > 0 && value <= maxMs,
  }
}

/** The rule of an option that other code validates. */
export const anyValue: OptionRule = { expected: 'any value', accepts: () => true }

/** The rules of an adapter that can create its own client, which validates these options. */
export const clientRules: OptionTable['rules'] = Object.fromEntries(
  Array.from(clientOptionNames, (name) => [name, anyValue]),
)

/** The advice of such an adapter for the options with which Redis clients connect. */
export const connectionAdvice: Readonly<Record<string, string>> = {
  ...sameAdvice(
    ['url', 'host', 'port', 'socket', 'cluster'],
    "set the variable RINGHOLD_NODES or the option `nodes`, such as 'http://127.0.0.1:7001'",
  ),
  ...sameAdvice(['username', 'password'], 'set the variable RINGHOLD_TOKEN or the option `token`'),
  connectTimeout: 'use `connectTimeoutMs`',
}

export function sameAdvice(names: readonly string[], advice: string): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, advice]))
}

/** The type of an argument that exists only to reject the options of the library that the adapter replaces. */
export type NoOptions = Readonly<Record<string, undefined>>

/** Throws RINGHOLD_BAD_OPTION if a value breaks its rule. `label` says where the function `subject` got the value. */
export function checkValue(value: unknown, rule: OptionRule, subject: string, label = 'the first argument'): void {
  if (!rule.accepts(value)) throw badOption(`${label} of \`${subject}\` must be ${rule.expected}, not ${shown(value)}`)
}

/**
 * Returns a copy of the options without those that are not set, which means undefined or an empty string. Throws
 * RINGHOLD_BAD_OPTION for an unknown option or an invalid value.
 */
export function checkedOptions<Options extends object>(options: Options, table: OptionTable): Options {
  const { subject, rules, advice = {} } = table
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw badOption(`the options of \`${subject}\` must be an object, not ${kindOf(options)}`)
  const set: Partial<Options> = {}
  for (const name in options) {
    const value = options[name]
    if (value === undefined || value === '') continue
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined
    if (rule === undefined) {
      const names = Object.keys(rules).join(', ')
      const valid = names === '' ? 'remove it, because there are no options' : `remove it, or use one of ${names}`
      throw badOption(
        `unknown option \`${name}\` for \`${subject}\`; ${Object.hasOwn(advice, name) ? advice[name] : valid}`,
      )
    }
    checkValue(value, rule, subject, `\`${name}\``)
    set[name] = value
  }
  return set as Options
}

/** Returns a value for a message. A string may be a URL with a password, so only a short word is quoted. */
function shown(value: unknown): string {
  if (typeof value === 'string') return /^[\w .:-]{1,64}$/.test(value) ? JSON.stringify(value) : kindOf(value)
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : kindOf(value)
}

function kindOf(value: unknown): string {
  if (value === undefined || value === null) return String(value)
  if (Array.isArray(value)) return 'an array'
  if (value instanceof Promise) return 'a promise'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}
