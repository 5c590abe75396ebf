/** Describes an error that a script has not caught, while the call stack still shows where it happened. */
import { debugRecord, globalsIndex, registryIndex, types } from './c-api.ts'
import { define } from './library.ts'
import { messageLineOf } from './messages.ts'
import type { Stack } from './stack.ts'

/** Pushes the message handler for `lua_pcall`. It turns any error into the text of an error reply. */
export function pushErrorHandler(main: Stack, currentSha: () => string): void {
  main.pushField(globalsIndex, 'tostring')
  main.setField(registryIndex, 'tostring')
  define(main, registryIndex, {
    handler: (stack) =>
      stack.result(`${messageLineOf(textOf(stack))} script: ${currentSha()}, on ${positionOf(stack)}.`),
  })
  main.pushField(registryIndex, 'handler')
}

function textOf(stack: Stack): string {
  if (stack.type(1) === types.table) {
    stack.pushField(1, 'err')
    return stack.isText(-1) ? stack.text(-1) : 'ERR unknown error'
  }
  stack.pushField(registryIndex, 'tostring')
  stack.pushCopy(1)
  stack.api.lua_call(stack.thread, 1, 1)
  return `ERR ${stack.text(-1)}`
}

/** Returns the source and the line of the function that failed, or of its caller if it is not written in Lua. */
function positionOf(stack: Stack): string {
  const { api, machine, thread } = stack
  const record = api.malloc(debugRecord.bytes)
  const sourceAndLine = stack.pushCString('Sl')
  const field = (offset: number): number => machine.wordAt(record + offset)
  let position = '?'
  for (let level = 1; level <= 2 && api.lua_getstack(thread, level, record); level++) {
    api.lua_getinfo(thread, sourceAndLine, record)
    position = `${messageLineOf(machine.textAt(field(debugRecord.source)))}:${field(debugRecord.line)}`
    if (machine.textAt(field(debugRecord.what)) !== 'C') break
  }
  api.free(record)
  return position
}
