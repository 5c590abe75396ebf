/** Converts between 'apply' requests and plain records. */
import { highestLimits } from '@ringhold/sdk/protocol'
import type { PeerRequest, ReplicatedRecord } from '#node/replication/wire/messages.js'
import { encodeRecords, RecordReader } from '#node/replication/wire/records.js'

const reader = new RecordReader(highestLimits, 'RINGHOLD_BAD_REQUEST')

export function applyOf(records: readonly ReplicatedRecord[]): PeerRequest {
  return { type: 'apply', records: encodeRecords(records) }
}

/** Returns the records of an 'apply' request, or an empty list for any other request. */
export function recordsIn(request: PeerRequest): ReplicatedRecord[] {
  return request.type === 'apply' ? reader.readAll(request.records) : []
}
