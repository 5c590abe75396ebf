/** What the built-in codecs tell the rest of the SDK about a value's members, beyond what any codec does. */
import { types } from 'node:util'

/** Prints a warning once for each kind, like a client's events. */
export interface ValueWarner {
  warn(code: string, message: string, kind: string): void
  /** Called with each stream whose content is not stored. */
  readonly onStream?: (stream: object) => void
}

export interface BuiltInCodec {
  readonly contentType: string
  readonly encode: (value: unknown, events?: ValueWarner) => Uint8Array | string
  readonly decode: (bytes: Uint8Array) => unknown
  /** Returns the integers of a binary value that `decode` rounds, as it returns them. */
  readonly roundedIn?: (bytes: Uint8Array) => number[]
}

/** A content type does not tell the built-in codecs from an application's own. Every copy of the SDK knows this mark. */
const builtIn = Symbol.for('ringhold.builtInCodec')

export function asBuiltIn(codec: BuiltInCodec): BuiltInCodec {
  return Object.defineProperty(codec, builtIn, { value: codec })
}

/** Returns whether a codec is a built-in one itself, and not derived from one by the application. */
export function isBuiltIn(codec: object): codec is BuiltInCodec {
  // The traps of a Proxy may not expect this symbol, so neither the codec's nor those of its prototypes are called.
  return !types.isProxy(codec) && Object.getOwnPropertyDescriptor(codec, builtIn)?.value === codec
}
