/** The commands that call a script. */
import type { Command } from '../command.ts'

/** Calling a script needs only read permission. The commands inside the script are checked when they run. */
const evaluating = { arity: -3, access: 'get' } as const

export const evalCommands: readonly Command[] = [
  {
    name: 'eval',
    ...evaluating,
    script: { isSha: false, isReadOnly: false },
    summary: 'Runs a Lua script on one key.',
  },
  { name: 'evalsha', ...evaluating, script: { isSha: true, isReadOnly: false }, summary: 'Runs a cached script.' },
  {
    name: 'eval_ro',
    ...evaluating,
    script: { isSha: false, isReadOnly: true },
    summary: 'Runs a Lua script that only reads.',
  },
  {
    name: 'evalsha_ro',
    ...evaluating,
    script: { isSha: true, isReadOnly: true },
    summary: 'Runs a cached script that only reads.',
  },
]
