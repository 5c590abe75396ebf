/** The head of a program (operations/wire/program.ts), as far as it shows a key batch and its number of commands. */
import type { NodeCommand } from '../node-command.ts'

export const settingsBytes = 19
export const protocolAt = 16
export const typedProtocol = 0
export const keyBatchFlag = 16

/** Returns the offset of the client's request in the program of a key batch, or 0 for anything else. */
export function keyBatchAt(program: Uint8Array | undefined): number {
  if (program === undefined || program[protocolAt] !== typedProtocol) return 0
  return program[settingsBytes - 2] === keyBatchFlag ? settingsBytes + (program[settingsBytes - 1] as number) + 4 : 0
}

/** Returns the number of commands that a key batch may run, or 1 for any other command. */
export function commandCountOf(program: Uint8Array | undefined): number {
  const at = keyBatchAt(program)
  return at === 0 ? 1 : u16At(program as Uint8Array, at)
}

/** Makes a key batch stop after this many commands. Its client then sends the others again. */
export function shortenKeyBatch(program: Uint8Array, count: number): void {
  program.set([count & 0xff, count >>> 8], keyBatchAt(program))
}

/** Returns whether a command has a condition, or is a key batch with a command that has one. */
export function isConditional({ condition, operation }: NodeCommand): boolean {
  const at = keyBatchAt(operation)
  return at === 0 ? condition !== undefined : operation?.[at + 2] === 1
}

export function u16At(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
}
