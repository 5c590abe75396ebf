/**
 * The WebAssembly instance of the Lua interpreter. It has no access to files, clocks or the process.
 *
 *     0 ─ scratch ─ static data ─┤ unused ├─ ◄ C stack ─┼─ heap ► ─┤ unused
 *
 * All of the interpreter's state is in this memory, and only about 60 KiB of it are in use between scripts. Every script
 * therefore starts from a copy, called an image, and can be abandoned at any instruction.
 */
import { CommandError } from '../wire/errors.ts'
import type { CApi, CFunction, Pointer } from './c-api.ts'
import { costs } from './costs.ts'
import {
  callFrameBytes,
  ScriptAbort,
  scriptStackBytesMax,
  scriptWorkMax,
  tooMuchMemory,
  tooMuchRecursion,
  tooMuchWork,
} from './limits.ts'
import { adapterModule } from './wasm-format.ts'

/** Declared here because TypeScript has the `WebAssembly` types only in its browser libraries. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object
  Instance: new (module: object, imports: object) => { readonly exports: unknown }
  RuntimeError: new () => Error
}

export interface Image {
  readonly statics: Uint8Array
  readonly heap: Uint8Array
}

/** The exception with which Emscripten implements C's `longjmp`, and therefore Lua's errors. */
const longjmp = Symbol('longjmp')
/** The stack's red zone: the bytes below the stack pointer that a leaf function may use without moving the pointer. */
const redZoneBytes = 1024

export class Machine {
  readonly api: CApi
  readonly memory: Buffer
  readonly #words: Int32Array
  readonly #staticsEnd: Pointer
  readonly #heapStart: Pointer
  /** The address of the variable in which the C library keeps the end of the heap. */
  readonly #heapEndAt: Pointer
  readonly #functions: ((...args: number[]) => number)[] = []

  /** `load` returns the bytes of the interpreter's module. */
  constructor(load: () => Uint8Array) {
    if (typeof WebAssembly === 'undefined') {
      throw new CommandError(
        'ERR Scripts need WebAssembly, which this node lacks. Start Node.js without --jitless.',
        'script:off',
      )
    }
    const api = this.#instantiate(load)
    this.api = api
    this.memory = Buffer.from(api.memory.buffer)
    this.#words = new Int32Array(api.memory.buffer)
    this.fuel = scriptWorkMax
    api.emscripten_stack_init()
    this.#staticsEnd = api.emscripten_stack_get_end()
    this.#heapStart = api.stackSave()
    // Find the C library's unexported end-of-heap variable: it is the only word that now equals the heap's start.
    this.#heapEndAt = 4 * this.#words.indexOf(this.#heapStart)
    api.__wasm_call_ctors()
  }

  /** The script's remaining CPU budget, in the units of `scriptWorkMax`. */
  get fuel(): number {
    return this.api.spend(0)
  }

  set fuel(units: number) {
    this.api.spend(this.fuel - units)
  }

  /** Charges work done in JavaScript to the script's CPU budget, and aborts the script if that is exceeded. */
  spend(units: number): void {
    if (this.api.spend(Math.min(units, scriptWorkMax + 1)) < 0) throw tooMuchWork()
  }

  wordAt(address: Pointer): number {
    return this.#words[address >>> 2] as number
  }

  /** Returns the zero-terminated string at an address. */
  textAt(address: Pointer): string {
    return this.memory.toString('latin1', address, this.memory.indexOf(0, address))
  }

  functionAt(pointer: Pointer): (...args: number[]) => number {
    this.#functions[pointer] ??= this.api.__indirect_function_table.get(pointer)
    return this.#functions[pointer]
  }

  /** Makes functions callable from C. They get consecutive function pointers, and the first one is returned. */
  addFunctions(host: readonly CFunction[]): Pointer {
    const { exports } = new WebAssembly.Instance(new WebAssembly.Module(adapterModule(host.length)), { host })
    const table = this.api.__indirect_function_table
    const first = table.grow(host.length)
    for (const index of host.keys()) table.set(first + index, (exports as Record<number, unknown>)[index])
    return first
  }

  save(): Image {
    return {
      statics: new Uint8Array(this.memory.subarray(0, this.#staticsEnd)),
      heap: new Uint8Array(this.memory.subarray(this.#heapStart, this.wordAt(this.#heapEndAt))),
    }
  }

  /** Restores a memory snapshot, and zeroes the previous script's data so that no bug in Lua's C code can reveal it. */
  restore({ statics, heap }: Image): void {
    const { api, memory } = this
    const words = this.#words
    words.fill(0, (api.stackLow.value - redZoneBytes) >>> 2, this.#heapStart >>> 2)
    words.fill(0, (this.#heapStart + heap.length) >>> 2, this.wordAt(this.#heapEndAt) >>> 2)
    memory.set(statics, 0)
    memory.set(heap, this.#heapStart)
    api.stackLow.value = this.#heapStart
    api.depth.value = 0
    api.stackRestore(this.#heapStart)
    this.spend((statics.length + heap.length) >>> 2)
  }

  /** Returns the error reply for a trap or an overflow of V8's stack. Other exceptions are returned unchanged. */
  explain(error: unknown): unknown {
    if (error instanceof RangeError && error.message.includes('call stack')) return tooMuchRecursion()
    if (!(error instanceof WebAssembly.RuntimeError)) return error
    if (this.fuel < 0) return tooMuchWork()
    const stackBytes = this.#heapStart - this.api.stackLow.value + callFrameBytes * this.api.depth.value
    if (stackBytes > scriptStackBytesMax) return tooMuchRecursion()
    return crashed(error.message)
  }

  #instantiate(load: () => Uint8Array): CApi {
    const provided: Record<string, unknown> = {
      invoke_vii: (code: Pointer, first: number, second: number): void => this.#callProtected(code, first, second),
      _emscripten_throw_longjmp: (): never => {
        throw longjmp
      },
      emscripten_memcpy_js: (to: Pointer, from: Pointer, length: number): void => {
        this.spend(costs.hostCall + (length >>> 1))
        this.memory.copyWithin(to, from, from + length)
      },
      emscripten_resize_heap: (): never => {
        throw tooMuchMemory()
      },
      // Report no environment variables to the C library, which reads them at startup.
      environ_sizes_get: (): number => 0,
      environ_get: (): number => 0,
    }
    const refused = (name: string) => (): never => {
      throw crashed(`it called ${name}`)
    }
    const imports = new Proxy(provided, { get: (_, name: string) => provided[name] ?? refused(name) })
    try {
      const module = new WebAssembly.Module(load())
      return new WebAssembly.Instance(module, { env: imports, wasi_snapshot_preview1: imports }).exports as CApi
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      throw new CommandError(
        `ERR This node cannot load its Lua runtime, dist/lua.wasm: ${code ?? message}`,
        'script:off',
      )
    }
  }

  /** Calls a C function, and catches a `longjmp` out of it. */
  #callProtected(code: Pointer, first: number, second: number): void {
    const { api } = this
    const stack = api.stackSave()
    const depth = api.depth.value
    this.spend(costs.value)
    try {
      this.functionAt(code)(first, second)
    } catch (error) {
      if (error !== longjmp) throw error
      this.spend(costs.error + costs.unwoundCall * (api.depth.value - depth))
      api.depth.value = depth
      api.stackRestore(stack)
      api.setThrew(1, 0)
    }
  }
}

function crashed(reason: string): ScriptAbort {
  return new ScriptAbort(`ERR Script crashed the Lua interpreter (${reason}), and changed nothing.`)
}
