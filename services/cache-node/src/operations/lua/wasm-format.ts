/** Reads and writes the parts of WebAssembly's binary format that the runtime needs. */

export const moduleHeader = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0]
export const sections = { type: 1, import: 2, function: 3, memory: 5, global: 6, export: 7, code: 10 } as const
export const kinds = { function: 0, global: 3 } as const
export const pageBytes = 65_536
export const i32 = 0x7f
export const noResult = 0x40
/** The encoded function signature `(i32) -> i32`. */
export const unaryType = [0x60, 1, i32, 1, i32]

export const op = {
  unreachable: 0x00,
  block: 0x02,
  loop: 0x03,
  if: 0x04,
  end: 0x0b,
  br: 0x0c,
  brIf: 0x0d,
  brTable: 0x0e,
  call: 0x10,
  callIndirect: 0x11,
  localGet: 0x20,
  globalGet: 0x23,
  globalSet: 0x24,
  firstLoad: 0x28,
  memorySize: 0x3f,
  i32Const: 0x41,
  f32Const: 0x43,
  f64Const: 0x44,
  i32LessThan: 0x48,
  i32Add: 0x6a,
  i32Subtract: 0x6b,
  i32Multiply: 0x6c,
  lastNumeric: 0xc4,
} as const

/** Returns a non-negative integer in LEB128, in a form that is valid both as a signed and as an unsigned number. */
export function leb(value: number): number[] {
  return value < 0x40 ? [value] : [(value & 0x7f) | 0x80, ...leb(value >>> 7)]
}

export function nameOf(text: string): number[] {
  return [...leb(text.length), ...Buffer.from(text)]
}

/** Returns a section that has `count` items. */
export function sectionOf(id: number, count: number, items: Uint8Array): Uint8Array {
  const counted = leb(count)
  return Buffer.concat([Uint8Array.of(id, ...leb(counted.length + items.length), ...counted), items])
}

/**
 * Builds a module that re-exports `count` imported JavaScript functions. This turns them into WebAssembly functions,
 * the only kind that a function table accepts.
 */
export function adapterModule(count: number): Uint8Array {
  const indexes = Array.from({ length: count }, (_, index) => index)
  const imports = indexes.flatMap((index) => [...nameOf('host'), ...nameOf(`${index}`), kinds.function, 0])
  const exports = indexes.flatMap((index) => [...nameOf(`${index}`), kinds.function, ...leb(index)])
  return Buffer.concat([
    Uint8Array.from(moduleHeader),
    sectionOf(sections.type, 1, Uint8Array.from(unaryType)),
    sectionOf(sections.import, count, Uint8Array.from(imports)),
    sectionOf(sections.export, count, Uint8Array.from(exports)),
  ])
}

export class WasmReader {
  readonly bytes: Uint8Array
  at = 0

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  get isDone(): boolean {
    return this.at >= this.bytes.length
  }

  /** Reads an unsigned LEB128 number. Only its lowest 32 bits are meaningful. */
  number(): number {
    for (let value = 0, shift = 0; ; shift += 7) {
      const byte = this.bytes[this.at++] ?? 0
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
  }

  /** Reads bytes that are preceded by their length. */
  sized(): WasmReader {
    const length = this.number()
    this.at += length
    return new WasmReader(this.bytes.subarray(this.at - length, this.at))
  }

  /** Reads an instruction of WebAssembly 1.0, and returns its opcode. */
  instruction(): number {
    const code = this.bytes[this.at++] as number
    if (code > op.f64Const) {
      // Reject newer opcodes, because some, such as `memory.copy`, take variable time and would escape CPU metering.
      if (code > op.lastNumeric) throw new Error(`Unsupported WebAssembly opcode ${code}`)
    } else if (code >= op.f32Const) this.at += code === op.f32Const ? 4 : 8
    else if (code >= op.memorySize || (code >= op.localGet && code <= op.globalSet)) this.number()
    else if (code >= op.firstLoad || code === op.callIndirect) this.skipNumbers(2)
    else if (code === op.brTable) this.skipNumbers(this.number() + 1)
    else if ((code >= op.block && code <= op.if) || code === op.br || code === op.brIf || code === op.call)
      this.number()
    return code
  }

  skipNumbers(count: number): void {
    for (let left = count; left > 0; left--) this.number()
  }
}
