/**
 * Adds fuel metering to the Lua interpreter's WebAssembly module. The build runs this once, and nodes load the result.
 *
 * Every function call and loop iteration subtracts from a counter, and traps if the counter is negative. That one
 * mechanism covers Lua code, the parser, the garbage collector and C functions such as pattern matching, and `pcall`
 * cannot catch a trap. The module also gets a memory of fixed size, bounds for its C stack, and three exports:
 *
 * - `spend(units)` subtracts from the counter, and returns the remainder.
 * - `stackLow` is the lowest address that the C stack has reached.
 * - `depth` is the number of calls in progress. Many C functions recurse without moving the stack pointer.
 *
 * The input must have Emscripten's layout: it imports only functions, its first global is the stack pointer, and its
 * heap begins where its stack begins to grow downwards.
 */
import { callFrameBytes, scriptMemoryBytesMax, scriptStackBytesMax } from './limits.ts'
import {
  i32,
  kinds,
  leb,
  moduleHeader,
  nameOf,
  noResult,
  op,
  pageBytes,
  sectionOf,
  sections,
  unaryType,
  WasmReader,
} from './wasm-format.ts'

interface Section {
  count: number
  items: Uint8Array
}

/** The instructions that are inserted into every function. */
interface Checks {
  charge(units: number): number[]
  readonly onEntry: number[]
  readonly beforeCall: number[]
  readonly afterCall: number[]
  readonly afterStackChange: number[]
}

const stackPointer = 0
const trapIfLess = [op.i32LessThan, op.if, noResult, op.unreachable, op.end]

export function metered(original: Uint8Array): Uint8Array {
  const parts = sectionsOf(original)
  const section = (id: number): Section => parts.get(id) as Section
  /** Appends an item to a section, and returns its index. */
  const append = (id: number, item: number[]): number => {
    section(id).items = Buffer.concat([section(id).items, Uint8Array.from(item)])
    return section(id).count++
  }

  // Read the initial stack pointer from the first global, skipping its type, mutability and `i32.const` bytes.
  const stackBase = new WasmReader(section(sections.global).items.subarray(3)).number()
  const pages = leb(Math.floor((stackBase + scriptMemoryBytesMax) / pageBytes))
  section(sections.memory).items = Uint8Array.of(1, ...pages, ...pages)

  const fuel = append(sections.global, [i32, 1, op.i32Const, 0, op.end])
  const stackLow = append(sections.global, [i32, 1, op.i32Const, ...leb(stackBase), op.end])
  const depth = append(sections.global, [i32, 1, op.i32Const, 0, op.end])
  const checks = checksOf(fuel, depth, stackLow, stackBase - scriptStackBytesMax)

  const code = section(sections.code)
  const bodies = new WasmReader(code.items)
  code.items = Buffer.concat(Array.from({ length: code.count }, () => meteredBody(bodies.sized(), checks)))

  const spend = section(sections.import).count + append(sections.function, leb(append(sections.type, unaryType)))
  const spendBody = [0, ...update(fuel, op.i32Subtract, [op.localGet, 0]), op.globalGet, fuel, op.end]
  append(sections.code, [spendBody.length, ...spendBody])
  append(sections.export, [...nameOf('spend'), kinds.function, ...leb(spend)])
  append(sections.export, [...nameOf('stackLow'), kinds.global, stackLow])
  append(sections.export, [...nameOf('depth'), kinds.global, depth])

  const encoded = [...parts].map(([id, { count, items }]) => sectionOf(id, count, items))
  return Buffer.concat([Uint8Array.from(moduleHeader), ...encoded])
}

/**
 * Builds the instructions that enforce the CPU and stack limits. All arguments but `stackEnd` are indexes of globals.
 */
function checksOf(fuel: number, depth: number, stackLow: number, stackEnd: number): Checks {
  const frames = [op.globalGet, depth, ...constant(callFrameBytes), op.i32Multiply]
  const checkStack = [op.globalGet, stackLow, ...frames, op.i32Subtract, ...constant(stackEnd), ...trapIfLess]
  return {
    charge: (units) => [
      ...update(fuel, op.i32Subtract, constant(units)),
      op.globalGet,
      fuel,
      ...constant(0),
      ...trapIfLess,
    ],
    onEntry: checkStack,
    beforeCall: update(depth, op.i32Add, constant(1)),
    afterCall: update(depth, op.i32Subtract, constant(1)),
    afterStackChange: [
      [op.globalGet, stackPointer, op.globalGet, stackLow, op.i32LessThan, op.if, noResult],
      [op.globalGet, stackPointer, op.globalSet, stackLow],
      checkStack,
      [op.end],
    ].flat(),
  }
}

function constant(value: number): number[] {
  return [op.i32Const, ...leb(value)]
}

function update(global: number, operator: number, operand: number[]): number[] {
  return [op.globalGet, global, ...operand, operator, op.globalSet, global]
}

function sectionsOf(module: Uint8Array): Map<number, Section> {
  const parts = new Map<number, Section>()
  for (const reader = new WasmReader(module.subarray(moduleHeader.length)); !reader.isDone;) {
    const id = reader.number()
    const content = reader.sized()
    parts.set(id, { count: content.number(), items: content.bytes.subarray(content.at) })
  }
  return parts
}

/** Inserts the CPU and stack limit checks into a WebAssembly function body, and returns it with its length prefix. */
function meteredBody(body: WasmReader, checks: Checks): Uint8Array {
  // Skip the declarations of local variables, each of which is two numbers: a count and a type.
  body.skipNumbers(2 * body.number())
  const insertions = new Map([[body.at, checks.onEntry]])
  const insert = (at: number, bytes: number[]): unknown => insertions.set(at, [...(insertions.get(at) ?? []), ...bytes])
  const blocks = [{ start: body.at, isCharged: true }]
  while (!body.isDone) {
    const from = body.at
    const code = body.instruction()
    if (code === op.call || code === op.callIndirect) {
      insert(from, checks.beforeCall)
      insert(body.at, checks.afterCall)
    }
    if (code >= op.block && code <= op.if) blocks.push({ start: body.at, isCharged: code === op.loop })
    if (code === op.globalSet && body.bytes[body.at - 1] === stackPointer) insert(body.at, checks.afterStackChange)
    const ended = code === op.end ? blocks.pop() : undefined
    if (ended?.isCharged) insert(ended.start, checks.charge(unitsOf(body.at - ended.start)))
  }
  const bytes = [...body.bytes].flatMap((byte, at) => [...(insertions.get(at) ?? []), byte])
  return Uint8Array.from([...leb(bytes.length), ...bytes])
}

/** Estimates the CPU cost of one pass through a function or loop. It is capped, as branches skip much of long code. */
function unitsOf(codeBytes: number): number {
  return Math.min(3 + (codeBytes >>> 4), 16)
}
