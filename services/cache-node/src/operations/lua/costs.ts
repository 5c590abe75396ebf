/**
 * The CPU costs that are charged to a script's budget for work done in JavaScript, which the WebAssembly metering
 * cannot count. Copying a byte costs one unit. `npm run bench -- scripts` compares these costs with measured time.
 */
export const costs = {
  /** The cost of one call from WebAssembly into JavaScript. */
  hostCall: 300,
  /** The cost of converting one value between Lua and JavaScript. */
  value: 500,
  /** The cost per byte of parsing or hashing, as opposed to only copying. */
  scannedByte: 8,
  /** The cost of encoding or decoding one JSON escape sequence. */
  escape: 400,
  /** The cost of formatting one number as `printf` does. */
  formattedNumber: 4000,
  /** The cost of converting one number to or from its bytes, for `cmsgpack` and `struct`. */
  binaryNumber: 500,
  /** The cost of entering one encoded array or object, including unwinding its stack frames after an error. */
  nesting: 2000,
  /** The cost per byte of replacing the control characters in a status or error reply. */
  messageByte: 120,
  command: 10_000,
  digest: 8000,
  /** The cost of throwing an exception or creating an error object. */
  error: 20_000,
  /** The cost of each stack frame that an exception unwinds. */
  unwoundCall: 1200,
  logLine: 100_000,
} as const
