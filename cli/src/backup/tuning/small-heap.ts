import { getHeapSpaceStatistics } from 'node:v8'
import { setV8Flag } from '@ringhold/cache-node/internal/settings'

/**
 * The young generation stops growing once a semi-space exceeds this size, which happens at 16 MiB. With V8's initial
 * size of 1 MiB, the calls in flight survive collections, and a backup takes twice the CPU time.
 */
const semiSpaceBytes = 12_582_912
const checkEveryMs = 50

let timer: NodeJS.Timeout | undefined

/**
 * Sets V8 flags that keep the heap small while entries stream through the process. By default, V8 lets the young
 * generation grow to 128 MiB, and the old one to four times its size.
 */
export function keepHeapSmall(): void {
  if (timer !== undefined) return
  setV8Flag('--heap-growing-percent=25')
  // Disable pretenuring. V8 would see calls that wait for a reply as long-lived, and allocate later ones in the old
  // generation.
  setV8Flag('--no-allocation-site-pretenuring')
  // Stop the young generation from growing once it is large enough, by setting its growth factor to 1. The flag for its
  // maximum size cannot be used, because V8 reads that only at start-up.
  let isLimited = false
  timer = setInterval(() => {
    const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')
    const isLarge = young !== undefined && young.space_used_size + young.space_available_size > semiSpaceBytes
    if (isLarge !== isLimited) setV8Flag(`--semi-space-growth-factor=${isLarge ? 1 : 2}`)
    isLimited = isLarge
  }, checkEveryMs).unref()
}
