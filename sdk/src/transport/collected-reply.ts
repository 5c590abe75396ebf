import type { HttpReply } from '../protocol/index.ts'

/** Buffers an HTTP response up to a size limit. */
export class CollectedReply {
  readonly #bytesMax: number
  #status = 0
  #headers: HttpReply['headers'] = {}
  readonly #chunks: Uint8Array[] = []
  #bytes = 0

  /** `bytesMax` is the maximum size of the body. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get status(): number {
    return this.#status
  }

  get headers(): HttpReply['headers'] {
    return this.#headers
  }

  /** Stores the status and headers. */
  begin(status: number, headers: HttpReply['headers']): void {
    this.#status = status
    this.#headers = headers
  }

  /** Appends a chunk of the body. Returns false if the body now exceeds the limit. */
  add(chunk: Uint8Array): boolean {
    this.#bytes += chunk.byteLength
    if (this.#bytes > this.#bytesMax) return false
    this.#chunks.push(chunk)
    return true
  }

  /** Returns the complete response. Call it after the last chunk. */
  whole(): HttpReply {
    const [first = noBytes] = this.#chunks
    const body = this.#chunks.length > 1 ? Buffer.concat(this.#chunks, this.#bytes) : first
    return { status: this.#status, headers: this.#headers, body }
  }
}

const noBytes = new Uint8Array(0)
