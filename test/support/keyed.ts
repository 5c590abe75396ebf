/** Turns a function that returns one value for each key, in the order of the keys, into a loader for `getOrSetMany`. */
export function keyed<T, Rest extends unknown[]>(
  load: (keys: string[], ...rest: Rest) => readonly T[] | Promise<readonly T[]>,
): (keys: string[], ...rest: Rest) => Map<string, T> | Promise<Map<string, T>> {
  return (keys, ...rest) => {
    const byKey = (values: readonly T[]) => new Map(keys.map((key, at) => [key, values[at] as T]))
    const values = load([...keys], ...rest)
    return values instanceof Promise ? values.then(byKey) : byKey(values)
  }
}
