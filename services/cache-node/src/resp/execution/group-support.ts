/** Keeps commands away from groups (see commands/group.ts) during an upgrade. */
import { capabilities } from '@ringhold/sdk/protocol'
import { CommandError } from '../wire/errors.ts'
import type { Backend } from './backend.ts'

/** Returns the error for a key of a group while a member of the fleet is too old for groups, or else undefined. */
export function unsupportedError({ memberWithout }: Backend): CommandError | undefined {
  const member = memberWithout(capabilities.sets)
  if (member === undefined) return undefined
  return new CommandError(
    `ERR RINGHOLD_UNSUPPORTED: ${member} is older and does not support groupByHashTag; upgrade every node before using keys with a hash tag`,
  )
}
