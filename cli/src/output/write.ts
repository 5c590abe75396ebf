import { once } from 'node:events'
import type { Writable } from 'node:stream'

/**
 * Writes text to a stream and waits for it to drain if its buffer is full, so that large output does not pile up in
 * memory.
 */
export async function writeTo(stream: Writable, text: string): Promise<void> {
  if (!stream.write(text)) await once(stream, 'drain')
}
