/**
 * Adds fuel metering to the Lua interpreter's WebAssembly module. The build runs this once, and nodes load the result.
 *
 * Every function call and loop iteration subtracts from a counter, and traps if the counter is negative. That one
 * mechanism covers Lua code, the parser, the garbage collector and C functions such as pattern matching, and `pcall`
 * cannot catch a trap. The module also gets a memory of fixed size, a bound for its C stack, and two exports:
 *
 * - `spend(units)` subtracts from the counter, and returns the remainder.
 * - `stackLow` is the lowest address that the C stack has reached.
 *
 * The input must have Emscripten's layout: it imports only functions, its first global is the stack pointer, and its
 * heap begins where its stack begins to grow downwards.
 */
import { scriptMemoryBytesMax, scriptStackBytesMax } from './limits.ts'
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

  // The first global's value follows its type, its mutability and the opcode of a constant.
  const stackBase = new WasmReader(section(sections.global).items.subarray(3)).number()
  const pages = leb(Math.floor((stackBase + scriptMemoryBytesMax) / pageBytes))
  section(sections.memory).items = Uint8Array.of(1, ...pages, ...pages)

  const fuel = append(sections.global, [i32, 1, op.i32Const, 0, op.end])
  const stackLow = append(sections.global, [i32, 1, op.i32Const, ...leb(stackBase), op.end])
  const subtract = (operand: number[]): number[] =>
    [[op.globalGet, fuel], operand, [op.i32Subtract, op.globalSet, fuel, op.globalGet, fuel]].flat()
  const charge = (units: number): number[] => [...subtract([op.i32Const, ...leb(units)]), op.i32Const, 0, ...trapIfLess]
  const checkStack = [
    [op.globalGet, stackPointer, op.globalGet, stackLow, op.i32LessThan, op.if, noResult],
    [op.globalGet, stackPointer, op.globalSet, stackLow],
    [op.globalGet, stackPointer, op.i32Const, ...leb(stackBase - scriptStackBytesMax), ...trapIfLess],
    [op.end],
  ].flat()

  const code = section(sections.code)
  const bodies = new WasmReader(code.items)
  code.items = Buffer.concat(Array.from({ length: code.count }, () => meteredBody(bodies.sized(), charge, checkStack)))

  const spend = section(sections.import).count + append(sections.function, leb(append(sections.type, unaryType)))
  const spendBody = [0, ...subtract([op.localGet, 0]), op.end]
  append(sections.code, [spendBody.length, ...spendBody])
  append(sections.export, [...nameOf('spend'), kinds.function, ...leb(spend)])
  append(sections.export, [...nameOf('stackLow'), kinds.global, stackLow])

  const encoded = [...parts].map(([id, { count, items }]) => sectionOf(id, count, items))
  return Buffer.concat([Uint8Array.from(moduleHeader), ...encoded])
}

function sectionsOf(module: Uint8Array): Map<number, Section> {
  const parts = new Map<number, Section>()
  for (const reader = new WasmReader(module.subarray(moduleHeader.length)); !reader.isDone; ) {
    const id = reader.number()
    const content = reader.sized()
    parts.set(id, { count: content.number(), items: content.bytes.subarray(content.at) })
  }
  return parts
}

/** Returns a function body, preceded by its length, with the checks inserted. */
function meteredBody(body: WasmReader, charge: (units: number) => number[], checkStack: number[]): Uint8Array {
  // Each group of locals is a count and a type.
  body.skipNumbers(2 * body.number())
  const insertions = new Map<number, number[]>()
  const blocks = [{ start: body.at, isCharged: true }]
  while (!body.isDone) {
    const code = body.instruction()
    if (code >= op.block && code <= op.if) blocks.push({ start: body.at, isCharged: code === op.loop })
    if (code === op.globalSet && body.bytes[body.at - 1] === stackPointer) insertions.set(body.at, checkStack)
    const ended = code === op.end ? blocks.pop() : undefined
    if (ended?.isCharged) insertions.set(ended.start, charge(unitsOf(body.at - ended.start)))
  }
  const bytes = [...body.bytes].flatMap((byte, at) => [...(insertions.get(at) ?? []), byte])
  return Uint8Array.from([...leb(bytes.length), ...bytes])
}

/** Returns the price of one pass through code of this size. Long code has branches, so only a part of it runs. */
function unitsOf(codeBytes: number): number {
  return Math.min(3 + (codeBytes >>> 4), 16)
}
