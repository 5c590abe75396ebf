/** The commands on a whole entry that run at the coordinator in another form than the one that clients send. */
import { tagsHeadBytes } from '../../store/content-types.ts'
import { headerBytes } from '../../store/memory/entry.ts'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { takeAsHitFrame } from './hit-frame.ts'

/**
 * The form in which `MEMORY USAGE` runs at the key's coordinator. The commands of an operation have neither a
 * subcommand nor their key, so its argument is the length of the stored key.
 */
export const usageOperation: Command = { name: 'memory', arity: 3, summary: '', isPeek: true, apply: usageOf }

/**
 * The part of `RENAME` that runs at the coordinator of the source. It deletes the entry and returns it as a hit frame,
 * because the reply to Ringhold's own `take` has no tags.
 */
export const takeOperation: Command = { name: 'rename', arity: 2, summary: '', apply: takeAsHitFrame }

function usageOf({ entry }: KeyState, { request }: Arguments): number | null {
  if (entry === undefined) return null
  const header = entry.expiresAt === undefined ? headerBytes.plain : headerBytes.expiring
  const tags = entry.tags === undefined ? 0 : tagsHeadBytes + entry.tags.length
  // The store pads each entry to whole 32-bit words.
  return 4 * Math.ceil((header + Number(request.integer(2) ?? 0) + tags + entry.valueBytes) / 4)
}
