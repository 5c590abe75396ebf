/** Recognizes subscriptions to Redis' keyspace notifications. Ringhold sends none, so they wait forever. */
import type { Kind } from './message.ts'

const channel = /^__key(space|event)@/
/** A pattern can also look like `__key*__:*`, `__keyevent*` or `*keyevent@0__:*`. */
const pattern = /^__key[*?[]|^(__|\*)key(space|event)[@*?[]/

export function awaitsKeyspaceNotifications(kind: Kind, name: string): boolean {
  return kind === 'channel' ? channel.test(name) : kind === 'pattern' && pattern.test(name)
}
