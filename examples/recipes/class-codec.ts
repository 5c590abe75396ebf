// A codec that keeps a library's classes. docs/values.md#keeping-the-classes-of-a-library shows how to use it.
import { type Codec, typedJson } from '@ringhold/sdk'

export function codecKeeping(classes: Record<string, new (text: string) => object>): Codec {
  // An instance is stored as a Map, which a visitor's JSON cannot imitate.
  const store = (member: unknown) => {
    const name = Object.keys(classes).find((name) => member instanceof classes[name])
    return name === undefined ? member : new Map([['$class', [name, String(member)]]])
  }
  const restore = (member: unknown) => {
    const [name, text] = (member instanceof Map && member.get('$class')) || []
    return name === undefined ? member : new classes[name](text)
  }
  return {
    contentType: 'application/x-typed-classes',
    encode: (value) => typedJson.encode(mapped(value, store)),
    decode: (bytes) => mapped(typedJson.decode(bytes), restore),
  }
}

function mapped(value: unknown, change: (member: unknown) => unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => mapped(item, change))
  if (!value || Object.getPrototypeOf(value) !== Object.prototype) return change(value)
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, mapped(field, change)]))
}
