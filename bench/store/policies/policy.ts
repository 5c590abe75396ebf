/** An eviction policy that is simulated on object IDs and sizes, as a reference for the store's hit ratio. */
export interface Policy {
  /** Reads an object and inserts it on a miss. Returns whether the read was a hit. */
  access(object: number, bytes: number): boolean
}

/** Creates a policy for a cache of `bytesMax` bytes and object IDs below `objects`. */
export type PolicyOf = (bytesMax: number, objects: number) => Policy
