/** Caches compiled scripts as snapshots (images) of the interpreter's memory. The oldest is evicted first. */
import { compiledScriptsBytesMax } from './limits.ts'
import type { Image } from './machine.ts'
import type { Script } from './script.ts'

export class ImageCache {
  readonly #images = new Map<string, Image>()
  #bytes = 0

  get({ sha }: Script): Image | undefined {
    return this.#images.get(sha)
  }

  add({ sha }: Script, image: Image): void {
    this.#images.set(sha, image)
    this.#bytes += bytesOf(image)
    for (const [oldest, dropped] of this.#images) {
      if (this.#bytes <= compiledScriptsBytesMax) break
      this.#images.delete(oldest)
      this.#bytes -= bytesOf(dropped)
    }
  }
}

function bytesOf({ statics, heap }: Image): number {
  return statics.length + heap.length
}
