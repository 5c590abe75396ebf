/**
 * Measures the cost of role changes in a full store, as when a node joins or crashes. A fifth of the ring tokens switch
 * between the coordinator and replica roles. The store keeps one log per role, so the entries of those tokens must move
 * to the other log. They move in short time slices, so that a node can serve requests in between. Compaction must free
 * the space for each moved entry.
 */
import { ByteStore } from '#node/store/byte-store.js'
import { rangeOf } from '#node/store/store.js'
import { random } from './random.ts'
import { Request } from './requests.ts'

const valueBytesMax = 200
/** The average size of an entry, including its key and header. */
const entryBytes = 140
const isMovedEvery = 5

export interface RoleChangeResult {
  readonly entries: number
  readonly slices: number
  /** CPU time per time slice, in milliseconds. It excludes delays caused by other processes. */
  readonly p50CpuMs: number
  readonly p99CpuMs: number
  readonly longestCpuMs: number
  readonly allCpuMs: number
  readonly compactedBytes: number
}

export function roleChange({ bytesMax }: { bytesMax: number }): RoleChangeResult {
  const store = new ByteStore({ bytesMax, secret: [1, 2], now: 0 })
  const request = new Request()
  const value = new Uint8Array(valueBytesMax).fill(3)
  const next = random(9)
  const keys = Math.floor((bytesMax / entryBytes) * 1.6)
  // Squaring the random number makes some keys hot. Overwriting them leaves gaps between entries of all ages.
  for (let version = 1; version <= keys * 2.5; version++) {
    request.setKey(Math.floor(next() ** 2 * keys))
    const place = { token: request.token, cache: 'default', key: request.key }
    const bytes = value.subarray(0, Math.floor(next() * valueBytesMax))
    store.writeIfNewer(
      place.token,
      rangeOf(place),
      { value: bytes, contentType: 'a/b', version, expiresAt: undefined },
      0,
    )
  }
  const { entries, compactedBytes: before } = store.stats(0)
  store.setCoordinatedTokens((token) => token % isMovedEvery !== 0)
  const slices: number[] = []
  for (let isMore = true; isMore;) {
    const begun = process.cpuUsage()
    isMore = store.cleanUp()
    const { user, system } = process.cpuUsage(begun)
    slices.push((user + system) / 1_000)
  }
  slices.sort((a, b) => a - b)
  const at = (share: number) => slices[Math.floor((slices.length - 1) * share)] as number
  return {
    ...{ entries, slices: slices.length, p50CpuMs: at(0.5), p99CpuMs: at(0.99), longestCpuMs: at(1) },
    allCpuMs: slices.reduce((sum, ms) => sum + ms, 0),
    compactedBytes: store.stats(0).compactedBytes - before,
  }
}
