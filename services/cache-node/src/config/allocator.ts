/**
 * The settings of glibc's allocator with which a node should be started (see mallopt(3)). Other C libraries ignore them.
 *
 * By default, glibc keeps freed buffers of up to 32 MiB, so a node would stay as large as it was at its busiest moment.
 * It also keeps a separate heap for each of V8's compiler threads. A Node.js program cannot change this for itself.
 */
export const allocatorEnv = {
  MALLOC_MMAP_THRESHOLD_: '2097152',
  MALLOC_TRIM_THRESHOLD_: '4194304',
  MALLOC_ARENA_MAX: '2',
} as const
