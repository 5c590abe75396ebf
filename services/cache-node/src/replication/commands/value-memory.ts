/** An allocator for the values of writes that are waiting for replicas. */
export interface ValueMemory {
  /** Returns a copy of a value. */
  copy(value: Uint8Array): Uint8Array
  /** Frees a copy that is no longer needed. */
  release(copy: Uint8Array): void
}

/** The default ValueMemory, which leaves copies to the garbage collector. */
export const heapMemory: ValueMemory = { copy: (value) => new Uint8Array(value), release: () => {} }
