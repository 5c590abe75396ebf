/** Records the state of a process that a library must leave alone. */
import { EventEmitter } from 'node:events'
import { Socket } from 'node:net'
import { cachedDataVersionTag } from 'node:v8'

/** The values that each named piece of state consists of. They are compared by identity. */
export type GlobalState = Map<string, readonly unknown[]>

const globals = globalThis as Record<string | symbol, unknown>
const http = process.getBuiltinModule('node:http')

/**
 * Node.js defines many globals as getters that replace themselves on first use. The state includes the values of these.
 * Of the others it has only the names, because reading one such as `Response` installs a dispatcher, which would hide
 * that the SDK does so.
 */
const readGetters = ['fetch', 'Buffer', 'performance', 'AbortController', 'AbortSignal', 'TextDecoder', 'TextEncoder']
const unreadGetters = new Set(
  Reflect.ownKeys(globals).filter(
    (key) => Object.getOwnPropertyDescriptor(globals, key)?.get && !readGetters.includes(key as string),
  ),
)

export function globalState(): GlobalState {
  const state: GlobalState = new Map()
  const addProperties = (name: string, object: object): void => {
    for (const key of Reflect.ownKeys(object)) {
      const { value, get, set } = Object.getOwnPropertyDescriptor(object, key) as PropertyDescriptor
      state.set(`${name}.${String(key)}`, [value, get, set])
    }
  }
  const builtIns: Record<string, unknown> = { EventEmitter, Socket, Agent: http.Agent }
  for (const key of Reflect.ownKeys(globals)) {
    const value = unreadGetters.has(key) ? undefined : globals[key]
    state.set(`globalThis.${String(key)}`, [value])
    if (typeof value === 'function') builtIns[String(key)] = value
  }
  for (const [name, builtIn] of Object.entries(builtIns) as [string, { prototype?: object }][]) {
    addProperties(name, builtIn)
    addProperties(`${name}.prototype`, builtIn.prototype ?? {})
  }
  for (const [name, object] of Object.entries({ JSON, Math, Reflect })) addProperties(name, object)
  addProperties('process.env', process.env)
  for (const event of process.eventNames())
    state.set(`process.on.${String(event)}`, (process as EventEmitter).rawListeners(event))
  state.set('node:http', [http.globalAgent, http.request, http.get])
  state.set('listener limits', [EventEmitter.defaultMaxListeners, process.getMaxListeners()])
  // V8 derives this tag from its flags.
  state.set('V8 flags', [cachedDataVersionTag()])
  return state
}

/** Returns the sorted names of the pieces that were added, removed or changed. */
export function changesBetween(before: GlobalState, after: GlobalState): string[] {
  const isSame = (name: string): boolean => {
    const [one, other] = [before.get(name), after.get(name)]
    return one !== undefined && one.length === other?.length && one.every((value, at) => Object.is(value, other[at]))
  }
  return [...new Set([...before.keys(), ...after.keys()])].filter((name) => !isSame(name)).sort()
}
