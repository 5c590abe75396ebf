export type IntegerArray = number[] | Int32Array

/** Up to this length, a plain array is cheaper to allocate. A longer one would slow down garbage collection. */
const plainLength = 1_024

/** Returns an array of fixed length for 32-bit integers. The caller must set each element before reading it. */
export function integerArray(length: number): IntegerArray {
  return length <= plainLength ? new Array<number>(length) : new Int32Array(length)
}

/** Stores a value after the first `length` elements. Returns the array, or a larger copy if the array was full. */
export function pushed(array: IntegerArray, length: number, value: number): IntegerArray {
  let result = array
  if (length >= plainLength && length === array.length) {
    result = new Int32Array(2 * length)
    result.set(array)
  }
  result[length] = value
  return result
}
