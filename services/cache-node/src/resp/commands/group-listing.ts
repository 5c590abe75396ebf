/** Lists and counts the Redis keys of a cache that has groups, for `SCAN`, `KEYS` and `DBSIZE`. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { hashItemEnd, hashItemHeadBytes, highestLimits } from '@ringhold/sdk/internal/protocol'
import { sliceMs } from '../../net/time-slice.ts'
import { hashTagOf } from '../../operations/groups/hash-tag.ts'
import type { Reply } from '../../operations/wire/reply.ts'
import { messageBytesMax } from '../../replication/wire/layout.ts'
import { withRetries } from '../execution/attempts.ts'
import { type Key, redisKeyOf } from '../execution/key.ts'
import type { Barrier } from '../execution/steps.ts'
import type { Call } from './command.ts'
import { operateOnGroup } from './group-access.ts'
import { listedGroupOf } from './group-keys.ts'
import { type KeyType, keyTypes } from './key-types.ts'

/** This many groups are opened at once. A group whose list of names is larger than `smallListBytes` is opened alone. */
const concurrentGroups = 64
const smallListBytes = 4_096

/**
 * Separates stored keys into groups and ordinary keys. It leaves out the keys with a hash tag that the SDK or HTTP have
 * written, because Redis clients cannot reach them.
 */
export function splitKeys({ cache, client }: Call, storedKeys: readonly string[]): { plain: string[]; groups: Key[] } {
  const groups = storedKeys.flatMap((stored) => listedGroupOf(cache, stored) ?? [])
  for (const key of groups) key.token = client.backend.tokenOf(key)
  const isPlain = (stored: string) => !stored.includes('{') || hashTagOf(redisKeyOf(stored)) === undefined
  return { plain: storedKeys.filter(isPlain), groups }
}

/**
 * Yields the names of the members of groups that have a type, or any type, one group at a time. `reserve` must resolve
 * when the connection may hold that many further bytes.
 */
export async function* memberNames(
  step: Barrier,
  groups: readonly Key[],
  type: KeyType | undefined,
  reserve: (bytes: number) => Promise<void>,
): AsyncGenerator<Uint8Array[]> {
  const batchBytes = concurrentGroups * smallListBytes
  for (const batch of batchesOf(groups)) {
    await reserve(batchBytes)
    const lists = await repliesOf(step, batch, 'group:list', smallListBytes)
    for (const [at, list] of lists.entries()) {
      if (list === undefined) await reserve(batchBytes + highestLimits.valueBytesMax)
      const whole = list ?? (await repliesOf(step, [batch[at] as Key], 'group:list', messageBytesMax))[0]
      yield namesIn(whole as Uint8Array, type)
    }
  }
}

/** Counts the ordinary keys and the members of all groups. */
export async function countKeys(step: Barrier, call: Call): Promise<number> {
  const { backend } = call.client
  const { caller } = step
  let count = 0
  for (let cursor: string | undefined = '0'; cursor !== undefined;) {
    const request = { cache: call.cache, cursor }
    const attempt = { caller, acceptedAt: backend.now() }
    const page: Awaited<ReturnType<typeof backend.scans.keys>> = await withRetries(backend, attempt, () =>
      backend.scans.keys(request, caller),
    )
    const { plain, groups } = splitKeys(call, page.keys)
    count += plain.length
    for (const batch of batchesOf(groups))
      for (const size of await repliesOf(step, batch, 'group:count', smallListBytes)) count += size as number
    cursor = page.cursor
  }
  return count
}

/**
 * Runs an operation on several groups concurrently. A group that this node coordinates replies without any I/O, so the
 * node serves other clients before the first group, and after each time slice.
 */
async function repliesOf(
  step: Barrier,
  groups: readonly Key[],
  operation: string,
  replyBytesMax: number,
): Promise<(Reply | undefined)[]> {
  const { now } = step.host.backend
  const results: ReturnType<typeof operateOnGroup>[] = []
  let sliceEndsAt = Number.NEGATIVE_INFINITY
  for (const key of groups) {
    if (now() > sliceEndsAt) {
      await nextIteration()
      sliceEndsAt = now() + sliceMs
    }
    const result = operateOnGroup(step, key, [operation, ''], { replyBytesMax })
    // A failure during a pause must not count as an unhandled rejection. `Promise.all` reports it.
    result.catch(() => {})
    results.push(result)
  }
  return (await Promise.all(results)).map(({ reply }) => reply)
}

function* batchesOf(groups: readonly Key[]): Generator<readonly Key[]> {
  for (let at = 0; at < groups.length; at += concurrentGroups) yield groups.slice(at, at + concurrentGroups)
}

function namesIn(list: Uint8Array, type: KeyType | undefined): Uint8Array[] {
  const names: Uint8Array[] = []
  for (let at = 0; at < list.length; at = hashItemEnd(list, at + 1))
    if (type === undefined || keyTypes[list[at] as number] === type)
      names.push(list.subarray(at + 1 + hashItemHeadBytes, hashItemEnd(list, at + 1)))
  return names
}
