import { ReadTarget } from './store.ts'

/** A read target that receives everything about an entry except its value. */
export class EntryHead extends ReadTarget {
  override readonly isWhole = true
  /** The entry's tags. The store sets `tags` only during `onFound`. */
  foundTags: Uint8Array | undefined = undefined

  constructor({ isPeek }: { readonly isPeek: boolean }) {
    super()
    this.isPeek = isPeek
  }

  override onFound(): void {
    this.foundTags = this.tags
  }
}
