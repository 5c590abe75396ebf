/** Opens Lua's base, coroutine, math, string and table libraries, without the functions that a script must not have. */
import { type CFunction, globalsIndex, types } from './c-api.ts'
import { define, extend } from './library.ts'
import type { Stack } from './stack.ts'
import { format, tonumber, withPositions } from './wide-integers.ts'

/** The globals that scripts must not use. `newproxy` is among them because it would allow `__gc` finalizers. */
const removed = ['dofile', 'loadfile', 'print', 'newproxy', 'getfenv', 'setfenv']

export function openStandardLibraries(stack: Stack): void {
  const { api, thread } = stack
  const openers = [api.luaopen_base, api.luaopen_math, api.luaopen_string, api.luaopen_table]
  const first = stack.machine.addFunctions(openers)
  for (const index of openers.keys()) {
    api.lua_pushcclosure(thread, first + index, 0)
    api.lua_call(thread, 0, 0)
  }
  for (const name of removed) {
    stack.pushNil()
    stack.setField(globalsIndex, name)
  }
  define(stack, globalsIndex, { load, loadstring, pcall, tonumber, unpack })
  extend(stack, 'string', {
    format,
    byte: withPositions(2, 3),
    sub: withPositions(2, 3),
    find: withPositions(3),
    match: withPositions(3),
  })
}

/** Compiles source code, and pushes the function or an error message. Returns whether it succeeded. */
export function pushCompiled(stack: Stack, code: string, name: string): boolean {
  // Prepend a space to reject precompiled bytecode, which is unsafe to run. Lua recognizes it by its first byte.
  const codeAt = stack.pushCString(` ${code}`)
  const status = stack.api.luaL_loadbuffer(stack.thread, codeAt, code.length + 1, stack.pushCString(name))
  stack.replace(-3)
  stack.pop()
  return status === 0
}

function loadstring(stack: Stack): number {
  const code = stack.text(1)
  return pushCompiled(stack, code, stack.isAbsent(2) ? code : stack.text(2)) ? 1 : loadFailure(stack)
}

/**
 * Replaces Lua's `load`. It reads the whole source before compiling, because Lua's parser is not safe against a reader
 * function that triggers garbage collection.
 */
function load(stack: Stack): number {
  const name = stack.isAbsent(2) ? '=(load)' : stack.text(2)
  stack.api.luaL_checktype(stack.thread, 1, types.function)
  for (let code = ''; ; stack.pop()) {
    stack.pushCopy(1)
    if (stack.api.lua_pcall(stack.thread, 0, 1, 0) !== 0) return loadFailure(stack)
    if (!stack.isAbsent(-1) && !stack.isText(-1)) {
      stack.push('reader function must return a string')
      return loadFailure(stack)
    }
    const piece = stack.isAbsent(-1) ? '' : stack.text(-1)
    if (piece === '') return pushCompiled(stack, code, name) ? 1 : loadFailure(stack)
    code += piece
  }
}

/** Returns `nil, message` to the Lua caller, using the error message on top of the stack. */
function loadFailure(stack: Stack): number {
  stack.pushNil()
  stack.pushCopy(-2)
  return 2
}

/** Wraps Lua's `pcall` so that, as in Redis 7, an error such as `{err = '…'}` is returned as its message string. */
function pcall(stack: Stack, original: CFunction): number {
  const results = original(stack.thread)
  if (stack.boolean(1) || stack.type(2) !== types.table) return results
  stack.pushField(2, 'err')
  if (stack.isText(-1)) stack.replace(2)
  else stack.pop()
  return results
}

/** Wraps Lua's `unpack` to refuse huge ranges, whose length can overflow a C `int` undetected in Lua 5.1. */
function unpack(stack: Stack, original: CFunction): number {
  const { api, thread } = stack
  api.luaL_checktype(thread, 1, types.table)
  const first = api.luaL_optinteger(thread, 2, 1)
  const last = api.luaL_optinteger(thread, 3, api.lua_objlen(thread, 1))
  return last - first >= 2 ** 30 ? stack.fail('too many results to unpack') : original(thread)
}
