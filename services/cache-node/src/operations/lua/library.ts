/** Defines Lua functions that are written in JavaScript. */
import { type CFunction, globalsIndex, types } from './c-api.ts'
import { costs } from './costs.ts'
import { Stack } from './stack.ts'

/**
 * A Lua function implemented in JavaScript. It returns how many results it has pushed. If it replaces a built-in, it
 * can delegate to `original`, which runs in the same call frame and so reports errors with the usual name and line.
 */
export type HostFunction = (stack: Stack, original: CFunction) => number
export type Library = Readonly<Record<string, HostFunction>>

/** Registers JavaScript functions in the Lua table at stack index `table`, replacing any with the same names. */
export function define(stack: Stack, table: number, library: Library): void {
  const { api, machine, thread, top } = stack
  const functions = Object.entries(library).map(([name, host]): CFunction => {
    stack.pushField(table, name)
    const original = machine.functionAt(api.lua_tocfunction(thread, -1))
    stack.pop()
    return (caller) => {
      machine.spend(costs.hostCall)
      return host(caller === thread ? stack : new Stack(machine, caller), original)
    }
  })
  let pointer = machine.addFunctions(functions)
  for (const name of Object.keys(library)) {
    // Copy the built-in's upvalue, if any (`pairs` has one), because it will run in the replacement's call frame.
    const hasUpvalue = stack.pushField(table, name) === types.function && api.lua_getupvalue(thread, -1, 1) !== 0
    api.lua_pushcclosure(thread, pointer++, hasUpvalue ? 1 : 0)
    stack.setField(table, name)
    stack.top = top
  }
}

/** Adds functions and constants to a global table, and creates the table if necessary. `null` is `cjson.null`. */
export function extend(
  stack: Stack,
  name: string,
  library: Library,
  constants: Readonly<Record<string, number | string | null>> = {},
): void {
  if (stack.pushField(globalsIndex, name) === types.nil) {
    stack.pop()
    stack.pushTable()
  }
  const table = stack.top
  define(stack, table, library)
  for (const [key, value] of Object.entries(constants)) {
    if (value === null) stack.api.lua_pushlightuserdata(stack.thread, 0)
    else stack.push(value)
    stack.setField(table, key)
  }
  stack.setField(globalsIndex, name)
}
