import type { ReadTarget } from './store.ts'

const nowhere = new Uint8Array(0)

/** A read target that receives everything about an entry except its value. */
export class EntryHead implements ReadTarget {
  readonly isWhole = true
  readonly isPeek: boolean
  target = nowhere
  at = 0
  length = 0
  contentType = ''
  version = 0
  expiresAt: number | undefined = undefined
  tags: Uint8Array | undefined = undefined
  /** The entry's tags. The store sets `tags` only during `onFound`. */
  foundTags: Uint8Array | undefined = undefined

  constructor({ isPeek }: { readonly isPeek: boolean }) {
    this.isPeek = isPeek
  }

  onFound(): void {
    this.foundTags = this.tags
  }
}
