/** Cached JSON sizes, so that a message does not have to be serialized again for every record that might still fit. */
import type { Member } from '@ringhold/sdk/membership'
import type { Pulse, Rumour } from './message.ts'

const ofMembers = new WeakMap<Member, number>()
const ofPulses = new WeakMap<Pulse, number>()

/** Returns the length of a string in UTF-8 bytes. */
export function utf8Bytes(text: string): number {
  let bytes = text.length
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index)
    if (unit < 0x80) continue
    // Each half of a surrogate pair counts for two of its four bytes. Lone surrogates never occur here, because JSON
    // escapes them.
    bytes += unit < 0x800 || (unit >= 0xd800 && unit <= 0xdfff) ? 1 : 2
  }
  return bytes
}

/** Returns the size of a value in bytes when serialized as JSON. */
export function jsonBytes(value: unknown): number {
  return utf8Bytes(JSON.stringify(value))
}

/** Returns the JSON size of a member record in bytes. The result is cached for the lifetime of the record. */
export function memberBytes(member: Member): number {
  let bytes = ofMembers.get(member)
  if (bytes === undefined) {
    bytes = jsonBytes(member)
    ofMembers.set(member, bytes)
  }
  return bytes
}

/** Returns the JSON size of a heartbeat in bytes. The result is cached for the lifetime of the heartbeat. */
export function pulseBytes(pulse: Pulse): number {
  let bytes = ofPulses.get(pulse)
  if (bytes === undefined) {
    bytes = jsonBytes(pulse)
    ofPulses.set(pulse, bytes)
  }
  return bytes
}

/** Returns the JSON size of a member update in bytes. */
export function rumourBytes(rumour: Rumour): number {
  if (rumour.accusers === undefined && rumour.ageMs === undefined)
    return '{"member":}'.length + memberBytes(rumour.member)
  const { member, ...beside } = rumour
  return jsonBytes(beside) + ',"member":'.length + memberBytes(member)
}
