/** The `cjson` library, with the interface and the error messages of Lua CJSON 2.1. */
import { types } from './c-api.ts'
import { costs } from './costs.ts'
import { JsonDecoder } from './json-decoder.ts'
import { JsonEncoder } from './json-encoder.ts'
import { JsonSettings, type Switch } from './json-settings.ts'
import { extend, type HostFunction } from './library.ts'
import { scriptTableDepthMax } from './limits.ts'
import type { Stack } from './stack.ts'

type SettingOf<Value> = {
  [Name in keyof JsonSettings]: JsonSettings[Name] extends Value ? Name : never
}[keyof JsonSettings]
/** Changes a setting unless the argument at `index` is nil, and returns the setting's value. */
type Accessor = (stack: Stack, index: number, settings: JsonSettings) => number | Switch

export class JsonLibrary {
  #settings = new JsonSettings()

  constructor(main: Stack) {
    const functions: Record<string, HostFunction> = {
      encode: (stack) => {
        expectOneArgument(stack)
        return stack.result(new JsonEncoder(stack, this.#settings).encode())
      },
      decode: (stack) => {
        expectOneArgument(stack)
        new JsonDecoder(stack, this.#settings, stack.text(1)).push()
        return 1
      },
      encode_max_depth: this.#configuring(integer('encodeDepth', 1, scriptTableDepthMax)),
      decode_max_depth: this.#configuring(integer('decodeDepth', 1, scriptTableDepthMax)),
      encode_number_precision: this.#configuring(integer('precision', 1, 14)),
      encode_sparse_array: this.#configuring(
        toggle('encodesSparseAsObject'),
        integer('sparseRatio'),
        integer('sparseLength'),
      ),
      encode_invalid_numbers: this.#configuring(toggle('encodesInvalidNumbers')),
      decode_invalid_numbers: this.#configuring(toggle('decodesInvalidNumbers')),
      encode_keep_buffer: this.#configuring(toggle('keepsBuffer')),
    }
    extend(main, 'cjson', functions, { null: null })
  }

  reset(): void {
    this.#settings = new JsonSettings()
  }

  #configuring(...accessors: Accessor[]): HostFunction {
    return (stack) => {
      if (stack.top > accessors.length) stack.failArgument(accessors.length + 1, 'found too many arguments')
      stack.top = accessors.length
      stack.machine.spend(costs.value * accessors.length)
      for (const [index, access] of accessors.entries()) stack.push(access(stack, index + 1, this.#settings))
      return accessors.length
    }
  }
}

function expectOneArgument(stack: Stack): void {
  if (stack.top !== 1) stack.failArgument(1, 'expected 1 argument')
}

function integer(name: SettingOf<number>, low = 0, high = 2 ** 31 - 1): Accessor {
  return (stack, index, settings) => {
    if (stack.isAbsent(index)) return settings[name]
    const value = stack.number(index) | 0
    if (value < low || value > high) stack.failArgument(index, `expected integer between ${low} and ${high}`)
    settings[name] = value
    return value
  }
}

function toggle(name: SettingOf<Switch>): Accessor {
  return (stack, index, settings) => {
    if (stack.type(index) === types.boolean) settings[name] = stack.boolean(index)
    else if (!stack.isAbsent(index)) {
      const word = stack.text(index)
      if (word === 'on' || word === 'off') settings[name] = word === 'on'
      else if (word === 'null' && name === 'encodesInvalidNumbers') settings[name] = word
      else stack.failArgument(index, `invalid option '${word}'`)
    }
    return settings[name]
  }
}
