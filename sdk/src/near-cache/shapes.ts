/**
 * The shapes of the objects in a client's templates. A shape is an object's list of field names, and knows how to copy
 * an object that has them. It starts with a plain loop. Once it has made `copiesBeforeCompiling` copies, it gets a
 * compiled object literal, because generic code that has seen many shapes is up to ten times slower:
 *
 *       (o) => ({ "id": o["id"], "rows": o["rows"].copy() })
 *
 * The generated code contains only field names, each written by `JSON.stringify`, and never a value.
 */

/** A nested member of a template. */
export interface Copyable {
  copy(): unknown
}

/** A decoded object, in which each nested member has been replaced by its template. */
export type Fields = Readonly<Record<string, unknown>>

/** Compiling costs about as much as this many copies save. So it never takes much longer than the copies did. */
export const copiesBeforeCompiling = 128
/** The most compiled shapes. Beyond it, the oldest returns to the loop, until it has earned its code again. */
export const compiledShapesMax = 512
/** The most shapes that new templates can share. Beyond it, the list starts again. */
export const sharedShapesMax = 2_048
/** An object with more fields, or with longer names in all, rarely repeats. It is always copied by the loop. */
export const shapeFieldsMax = 64
export const shapeCharsMax = 1_024

export class Shape {
  compiled: ((fields: Fields) => object) | undefined = undefined
  /** The same code in a loop over many objects, which saves a call for each. */
  compiledForRows: ((rows: readonly Fields[]) => object[]) | undefined = undefined
  readonly #nested: readonly string[]
  /** The shapes that compile this one, unless it is too large. */
  readonly #owner: Shapes | undefined
  #copies = 0

  /** `nested` names the fields that hold templates. */
  constructor(nested: readonly string[], owner: Shapes | undefined) {
    this.#nested = nested
    this.#owner = owner
  }

  copyByLoop(fields: Fields): object {
    if (this.#owner !== undefined && ++this.#copies === copiesBeforeCompiling) {
      this.#copies = 0
      this.#owner.compile(this, Object.keys(fields), this.#nested)
    }
    // The spread defines every field, so the assignments reach neither `__proto__` nor a setter of `Object.prototype`.
    const copy = { ...fields }
    for (const name of this.#nested) copy[name] = (fields[name] as Copyable).copy()
    return copy
  }
}

export class Shapes {
  readonly #shared = new Map<string, Shape>()
  /** The compiled shapes, the oldest first. */
  readonly #compiled = new Set<Shape>()
  #mayCompile = true

  /** Returns the shape of an object with these fields, of which those in `nested` hold templates. */
  of(names: readonly string[], nested: readonly string[]): Shape {
    if (names.length > shapeFieldsMax) return new Shape(nested, undefined)
    const list = JSON.stringify(names)
    if (list.length > shapeCharsMax) return new Shape(nested, undefined)
    const id = nested.length === 0 ? list : list + JSON.stringify(nested)
    const known = this.#shared.get(id)
    if (known !== undefined) return known
    if (this.#shared.size === sharedShapesMax) this.#shared.clear()
    const shape = new Shape(nested, this)
    this.#shared.set(id, shape)
    return shape
  }

  /** Gives a shape its compiled copy, unless the process forbids code generation. */
  compile(shape: Shape, names: readonly string[], nested: readonly string[]): void {
    if (!this.#mayCompile) return
    const members = names.map((name) => {
      const text = JSON.stringify(name)
      // In a literal, this name sets the prototype unless it is computed.
      return `${name === '__proto__' ? `[${text}]` : text}:o[${text}]${nested.includes(name) ? '.copy()' : ''}`
    })
    const literal = `{${members.join()}}`
    try {
      shape.compiled = new Function('o', `return${literal}`) as Shape['compiled']
      const loop = `const c=r.slice();for(let i=0;i<c.length;i++){const o=c[i];c[i]=${literal}}return c`
      shape.compiledForRows = new Function('r', loop) as Shape['compiledForRows']
    } catch {
      this.#mayCompile = false
      return
    }
    this.#compiled.add(shape)
    if (this.#compiled.size <= compiledShapesMax) return
    const oldest = this.#compiled.values().next().value as Shape
    this.#compiled.delete(oldest)
    oldest.compiled = oldest.compiledForRows = undefined
  }

  clear(): void {
    this.#shared.clear()
    this.#compiled.clear()
  }
}
