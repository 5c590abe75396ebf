/** Chooses how many processes each shared lane runs at a time. */
import { availableParallelism, totalmem } from 'node:os'

/** Real-time tests mostly wait, so even one core serves two of them. */
const jobsMin = 2
/** More processes would not shorten a run, which lasts as long as its longest group. */
const jobsMax = 8
/** The memory for one process of each lane, with the nodes that they start. */
const bytesPerJob = 3 * 2 ** 30

export function jobsFor(cores: number, memoryBytes: number): number {
  return Math.max(jobsMin, Math.floor(Math.min(cores, memoryBytes / bytesPerJob, jobsMax)))
}

export function jobsOfThisMachine(): number {
  return jobsFor(availableParallelism(), Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY))
}
