/** Finds the getters that a reader of an instance's stored form will miss. It calls none of them. */

/** The warning for each prototype, or undefined if its instances have no such getters. */
const warnings = new WeakMap<object, string | undefined>()

/** Returns the warning for the class of an instance, if it needs one. The first instance stands for all. */
export function getterWarningOf(instance: object): string | undefined {
  const prototype: object = Object.getPrototypeOf(instance)
  if (!warnings.has(prototype)) warnings.set(prototype, newWarning(instance, prototype))
  return warnings.get(prototype)
}

function newWarning(instance: object, prototype: object): string | undefined {
  const names = unstoredGettersOf(instance).map((name) => JSON.stringify(name))
  if (names.length === 0) return undefined
  const className = ownValueOf(ownValueOf(prototype, 'constructor'), 'name')
  const subject =
    typeof className === 'string' && className !== '' ? `the class ${JSON.stringify(className)}` : 'a class'
  return `An instance of ${subject} was stored without its getters, which will be undefined: ${names.join(', ')}. Store a plain object with the values that you need, or give the class a \`toJSON\` method.`
}

function unstoredGettersOf(instance: object): string[] {
  const seen = new Set(Object.keys(instance))
  const getters: string[] = []
  for (let holder = instance; Object.getPrototypeOf(holder) !== null; holder = Object.getPrototypeOf(holder)) {
    for (const name of Object.getOwnPropertyNames(holder)) {
      if (!seen.has(name) && Object.getOwnPropertyDescriptor(holder, name)?.get !== undefined) getters.push(name)
      seen.add(name)
    }
  }
  return getters
}

function ownValueOf(holder: unknown, name: string): unknown {
  return Object.getOwnPropertyDescriptor(holder ?? {}, name)?.value
}
