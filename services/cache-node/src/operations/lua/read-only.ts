/**
 * Makes the globals and the libraries read-only, as they are in Redis 7. A script sees each of these tables through an
 * empty proxy table. Isolation does not depend on this, because no change outlives the script that made it.
 */
import { globalsIndex, type Pointer, registryIndex } from './c-api.ts'
import { define, extend, type HostFunction } from './library.ts'
import type { Stack } from './stack.ts'

const libraries = ['bit', 'cjson', 'cmsgpack', 'coroutine', 'math', 'redis', 'string', 'struct', 'table']
const refusal = 'Attempt to modify a readonly table'

/** Maps the address of each read-only proxy table to the Lua registry slot that holds the real table. */
type Targets = Map<Pointer, number>

/**
 * Replaces Lua's globals table with a read-only proxy, and pushes the real, writable table on the stack. `onMissing` is
 * called before the error for reading an undefined global is raised.
 */
export function protectGlobals(stack: Stack, onMissing: (name: string) => void): void {
  const { api, thread } = stack
  const targets: Targets = new Map()
  guardRawAccess(stack, targets)
  stack.pushCopy(globalsIndex)
  const globals = stack.top
  const missingGlobal: HostFunction = (caller) => {
    const name = caller.text(2)
    onMissing(name)
    return caller.fail(`Script attempted to access nonexistent global variable '${name}'`)
  }
  const handlers = stack.pushTable()
  define(stack, handlers, { __index: missingGlobal, __newindex: (caller) => caller.fail(refusal) })
  stack.pushCopy(handlers)
  api.lua_setmetatable(thread, globals)

  /** Replaces the table on top of the stack with an empty proxy table that forwards reads to it and rejects writes. */
  const wrap = (): void => {
    const target = stack.top
    const proxy = stack.pushTable()
    const metatable = stack.pushTable()
    stack.pushCopy(target)
    stack.setField(metatable, '__index')
    stack.pushField(handlers, '__newindex')
    stack.setField(metatable, '__newindex')
    stack.pushCopy(proxy)
    stack.setField(metatable, '__metatable')
    api.lua_setmetatable(thread, proxy)
    stack.pushCopy(target)
    targets.set(api.lua_topointer(thread, proxy), api.luaL_ref(thread, registryIndex))
    stack.replace(target)
  }

  for (const name of [...libraries, '_G']) {
    stack.pushField(globals, name)
    wrap()
    stack.setField(globals, name)
  }
  stack.pushField(globals, '_G')
  stack.replace(globalsIndex)

  stack.push('')
  api.lua_getmetatable(thread, -1)
  const stringMetatable = stack.top
  const visibleMetatable = stack.pushTable()
  stack.pushField(globals, 'string')
  stack.setField(visibleMetatable, '__index')
  wrap()
  stack.setField(stringMetatable, '__metatable')
  stack.top = globals
}

/** Wraps `rawset`, `next` and others that bypass metamethods, so that read-only tables allow reads but not writes. */
function guardRawAccess(main: Stack, targets: Targets): void {
  const targetOf = ({ api, thread }: Stack): number | undefined => targets.get(api.lua_topointer(thread, 1))
  const write: HostFunction = (stack, original) => {
    if (targetOf(stack) === undefined) return original(stack.thread)
    stack.push(refusal)
    return stack.raise()
  }
  const read: HostFunction = (stack, original) => {
    const target = targetOf(stack)
    if (target !== undefined) {
      stack.pushField(registryIndex, target)
      stack.replace(1)
    }
    return original(stack.thread)
  }
  const pairs: HostFunction = (stack, original) => {
    if (targetOf(stack) === undefined) return original(stack.thread)
    stack.pushField(registryIndex, 'next')
    stack.pushCopy(1)
    stack.pushNil()
    return 3
  }
  define(main, globalsIndex, { rawset: write, setmetatable: write, rawget: read, next: read, pairs })
  extend(main, 'table', { insert: write })
  main.pushField(globalsIndex, 'next')
  main.setField(registryIndex, 'next')
}
