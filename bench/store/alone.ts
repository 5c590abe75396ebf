/**
 * Runs a benchmark part in a fresh process with the node's V8 settings, so that earlier parts do not affect its memory
 * use or GC pauses.
 */
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { nextMessage } from './next-message.ts'
import type { Parts } from './part.ts'

/** Runs the named benchmark part in a child process and returns its result. */
export async function runIsolated<Name extends keyof Parts>(
  name: Name,
  options: Parameters<Parts[Name]>[0],
): Promise<Awaited<ReturnType<Parts[Name]>>> {
  const path = fileURLToPath(new URL('./part.ts', import.meta.url))
  const child = fork(path, [name, JSON.stringify(options)], { execArgv: ['--expose-gc'] })
  try {
    return (await nextMessage(child)) as Awaited<ReturnType<Parts[Name]>>
  } finally {
    child.kill()
  }
}
