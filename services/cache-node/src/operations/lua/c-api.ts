/** The exports of the interpreter's WebAssembly module: Lua 5.1's C API, Emscripten's helpers and the CPU metering. */

/** An address in the module's memory, or an index into its function table. */
export type Pointer = number
/** A `lua_CFunction`: it finds its arguments on a thread's stack, and returns how many results it has pushed. */
export type CFunction = (thread: Pointer) => number

export const types = {
  none: -1,
  nil: 0,
  boolean: 1,
  lightUserdata: 2,
  number: 3,
  string: 4,
  table: 5,
  function: 6,
} as const
export const registryIndex = -10_000
export const globalsIndex = -10_002
/** The requests of `lua_gc`. */
export const stopCollector = 0
export const fullCollection = 2
/** The size of a `lua_Debug` structure, and the offsets of its fields. */
export const debugRecord = { bytes: 100, what: 12, source: 16, line: 20 } as const

export interface CApi {
  readonly memory: { readonly buffer: ArrayBuffer }
  readonly __indirect_function_table: {
    get(index: Pointer): (...args: number[]) => number
    set(index: Pointer, value: unknown): void
    grow(count: number): Pointer
  }
  readonly stackLow: { value: Pointer }
  readonly depth: { value: number }
  spend(units: number): number

  __wasm_call_ctors(): void
  emscripten_stack_init(): void
  emscripten_stack_get_end(): Pointer
  stackSave(): Pointer
  stackRestore(to: Pointer): void
  setThrew(threw: number, value: number): void
  malloc(bytes: number): Pointer
  free(block: Pointer): void

  readonly luaopen_base: CFunction
  readonly luaopen_math: CFunction
  readonly luaopen_string: CFunction
  readonly luaopen_table: CFunction
  luaL_newstate(): Pointer
  luaL_argerror(thread: Pointer, index: number, message: Pointer): never
  luaL_checklstring(thread: Pointer, index: number, length: Pointer): Pointer
  luaL_checknumber(thread: Pointer, index: number): number
  luaL_checktype(thread: Pointer, index: number, type: number): void
  luaL_loadbuffer(thread: Pointer, code: Pointer, length: number, name: Pointer): number
  luaL_optinteger(thread: Pointer, index: number, fallback: number): number
  luaL_ref(thread: Pointer, table: number): number
  luaL_where(thread: Pointer, level: number): void
  lua_call(thread: Pointer, args: number, results: number): void
  lua_checkstack(thread: Pointer, slots: number): number
  lua_concat(thread: Pointer, count: number): void
  lua_createtable(thread: Pointer, elements: number, fields: number): void
  lua_error(thread: Pointer): never
  lua_gc(thread: Pointer, action: number, data: number): number
  lua_getinfo(thread: Pointer, what: Pointer, record: Pointer): number
  lua_getmetatable(thread: Pointer, index: number): number
  lua_getstack(thread: Pointer, level: number, record: Pointer): number
  lua_gettop(thread: Pointer): number
  lua_getupvalue(thread: Pointer, index: number, upvalue: number): Pointer
  lua_insert(thread: Pointer, index: number): void
  lua_isnumber(thread: Pointer, index: number): number
  lua_next(thread: Pointer, table: number): number
  lua_objlen(thread: Pointer, index: number): number
  lua_pcall(thread: Pointer, args: number, results: number, handler: number): number
  lua_pushboolean(thread: Pointer, value: number): void
  lua_pushcclosure(thread: Pointer, code: Pointer, upvalues: number): void
  lua_pushlightuserdata(thread: Pointer, value: Pointer): void
  lua_pushlstring(thread: Pointer, bytes: Pointer, length: number): void
  lua_pushnil(thread: Pointer): void
  lua_pushnumber(thread: Pointer, value: number): void
  lua_pushvalue(thread: Pointer, index: number): void
  lua_rawget(thread: Pointer, table: number): void
  lua_rawgeti(thread: Pointer, table: number, key: number): void
  lua_rawset(thread: Pointer, table: number): void
  lua_rawseti(thread: Pointer, table: number, key: number): void
  lua_replace(thread: Pointer, index: number): void
  lua_setmetatable(thread: Pointer, index: number): number
  lua_settop(thread: Pointer, index: number): void
  lua_toboolean(thread: Pointer, index: number): number
  lua_tocfunction(thread: Pointer, index: number): Pointer
  lua_tonumber(thread: Pointer, index: number): number
  lua_topointer(thread: Pointer, index: number): Pointer
  lua_type(thread: Pointer, index: number): number
  lua_typename(thread: Pointer, type: number): Pointer
}
