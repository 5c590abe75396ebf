/** Converts between plain records and the messages that carry them. */
import type { PeerReply, PeerRequest, ReplicatedRecord } from '#node/replication/wire/messages.js'
import { decodeRecords, encodeRecords } from '#node/replication/wire/records.js'

export function applyOf(records: readonly ReplicatedRecord[]): PeerRequest {
  return { type: 'apply', records: encodeRecords(records) }
}

/** Returns the records of an 'apply' request or a 'records' reply, or an empty list for any other message. */
export function recordsIn(message: PeerRequest | PeerReply): ReplicatedRecord[] {
  const records = message.type === 'apply' || message.type === 'records' ? decodeRecords(message.records) : []
  if (records === undefined) throw new Error('The message has a malformed record')
  return records
}
