/**
 * The units of work that a script pays for steps that run in JavaScript, where the meter of the WebAssembly module
 * cannot count them. Copying a byte costs one unit. `npm run bench:scripts` shows how well these figures match time.
 */
export const costs = {
  /** A call from WebAssembly into JavaScript. */
  hostCall: 300,
  /** A value that is converted between Lua and JavaScript. */
  value: 500,
  /** A byte that is examined or hashed, and not only copied. */
  scannedByte: 8,
  /** An escape sequence in JSON. */
  escape: 400,
  /** A number that is formatted with a precision. */
  formattedNumber: 4000,
  /** A nested table in JSON, including the stack frames that an error would unwind. */
  nesting: 2000,
  /** A byte of a status or an error, in which control characters are replaced. */
  messageByte: 120,
  command: 10_000,
  digest: 8000,
  /** An exception or an error object. */
  error: 20_000,
  /** A call that an exception unwinds. */
  unwoundCall: 1200,
  logLine: 100_000,
} as const
