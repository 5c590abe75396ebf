import { availableParallelism, loadavg } from 'node:os'

/** Returns a time limit for an idle machine, multiplied by the number of processes that compete for each core. */
export function stretched(limitMs: number): number {
  return limitMs * Math.max(1, (loadavg()[0] as number) / availableParallelism())
}
