/** Lists the fields of JSON documents, and finds incompatible changes between two documents. */

/** Returns the sorted paths of all fields in a JSON document. All items of an array share one path. */
export function fieldsOf(document: unknown): string[] {
  const paths = new Set<string>()
  const visit = (value: unknown, path: string): void => {
    if (Array.isArray(value)) for (const item of value) visit(item, `${path}[]`)
    else if (typeof value === 'object' && value !== null) {
      for (const [name, field] of Object.entries(value)) {
        const at = path === '' ? name : `${path}.${name}`
        paths.add(at)
        visit(field, at)
      }
    }
  }
  visit(document, '')
  return [...paths].sort()
}

/**
 * Describes each incompatible change from `released` to `today`. Every array item and object field must still exist,
 * and other values must be equal. A released value of `null` matches anything, and additions are always allowed.
 */
export function breakingChanges(released: unknown, today: unknown, path = ''): string[] {
  if (released === null) return []
  if (today === undefined) return [`${path} is gone`]
  if (Array.isArray(released)) {
    const present = new Set(today as unknown[])
    return released.filter((item) => !present.has(item)).map((item) => `${path}: ${item} is gone`)
  }
  if (typeof released === 'object') {
    const fields = today as Record<string, unknown>
    return Object.entries(released).flatMap(([name, value]) => breakingChanges(value, fields[name], `${path}/${name}`))
  }
  return released === today ? [] : [`${path} is ${today} and was ${released}`]
}
