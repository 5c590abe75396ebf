/** Validates the settings of a typed operation. The client and the node run the same checks. */
import { badOption } from './bad-option.ts'
import { checkTtlMs } from './key.ts'
import { ttlMsMax } from './limits.ts'
import { type OperationSettings, operationKindOf } from './operation.ts'

/** Throws RINGHOLD_BAD_OPTION or RINGHOLD_BAD_TTL if a setting of an operation is invalid. */
export function checkOperation(settings: OperationSettings): void {
  const { role } = operationKindOf(settings.type)
  if (role === 'changes') checkChange(settings)
  else if (role === 'reads') checkRange(settings)
  else checkBucket(settings)
}

function checkChange({ type, ttlMs, renewTtl, ifPresent, by, only, keepHighest, removeBelow }: OperationSettings) {
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  checkBoolean(renewTtl, 'renewTtl')
  checkBoolean(ifPresent, 'ifPresent')
  checkNumber(by, 'by')
  if (type === 'hash.increment' && by !== undefined && !Number.isFinite(by)) throw invalid('by', 'a finite number', by)
  if (only !== undefined && only !== 'higher' && only !== 'lower') throw invalid('only', "'higher' or 'lower'", only)
  if (keepHighest !== undefined && keepHighest !== Number.POSITIVE_INFINITY) checkCount(keepHighest, 'keepHighest', 1)
  checkNumber(removeBelow, 'removeBelow')
}

function checkRange({ descending, min, max, offset, limit }: OperationSettings): void {
  checkBoolean(descending, 'descending')
  checkNumber(min, 'min')
  checkNumber(max, 'max')
  if (offset !== undefined) checkCount(offset, 'offset', 0)
  if (limit !== undefined && limit !== Number.POSITIVE_INFINITY) checkCount(limit, 'limit', 0)
}

function checkBucket({ limit, periodMs, burst = limit, cost = 1 }: OperationSettings): void {
  checkCount(limit, 'limit', 0)
  checkCount(periodMs, 'periodMs', 1)
  checkCount(burst, 'burst', 0)
  checkCount(cost, 'cost', 0)
  if (limit > 0 && (burst / limit) * periodMs > ttlMsMax)
    throw badOption(`the limiter would take more than ${ttlMsMax} ms to refill; lower \`periodMs\` or \`burst\``)
}

function checkBoolean(value: unknown, name: string): void {
  if (value !== undefined && typeof value !== 'boolean') throw invalid(name, 'true or false', value)
}

function checkNumber(value: unknown, name: string): void {
  if (value !== undefined && (typeof value !== 'number' || Number.isNaN(value))) throw invalid(name, 'a number', value)
}

function checkCount(value: unknown, name: string, least: number): asserts value is number {
  if (!Number.isSafeInteger(value) || (value as number) < least)
    throw invalid(name, `an integer of at least ${least}`, value)
}

function invalid(name: string, expected: string, value: unknown): Error {
  const shown = typeof value === 'string' ? JSON.stringify(value.slice(0, 80)) : value
  const isObject = typeof value === 'object' && value !== null
  return badOption(`\`${name}\` must be ${expected}, not ${isObject ? 'an object' : String(shown)}`)
}
