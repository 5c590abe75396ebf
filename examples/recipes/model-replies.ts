// Caches the replies and embeddings of the AI SDK. docs/loading.md#model-replies-and-embeddings explains the choices.
import { createHash } from 'node:crypto'
import type { Ringhold } from '@ringhold/sdk'
import { type EmbeddingModel, embed, generateText, type LanguageModel } from 'ai'

declare const client: Ringhold
declare const languageModel: Exclude<LanguageModel, string>
declare const embeddingModel: Exclude<EmbeddingModel, string>

const dayMs = 86_400_000

/** Pass everything that changes the result. The hash keeps a visitor's words out of key listings and logs. */
function keyOf(kind: string, ...inputs: unknown[]): string {
  return `${kind}:${createHash('sha256').update(JSON.stringify(inputs)).digest('base64url')}`
}

/** `visitorSignal` ends only this visitor's wait. The model goes on, because other visitors may share its reply. */
export function replyTo(prompt: string, visitorSignal?: AbortSignal) {
  return client.getOrSet(
    keyOf('reply', languageModel.provider, languageModel.modelId, prompt),
    async ({ signal }) => {
      const { text, finishReason } = await generateText({ model: languageModel, prompt, abortSignal: signal })
      // The result offers these as getters, which would not be stored.
      return { text, finishReason }
    },
    {
      // A reply that was cut off or filtered is returned, but not cached.
      ttlMs: ({ finishReason }) => (finishReason === 'stop' ? dayMs : 0),
      loadTimeoutMs: 120_000,
      signal: visitorSignal,
    },
  )
}

export function embeddingOf(text: string, visitorSignal?: AbortSignal): Promise<Float32Array> {
  return client.getOrSet(
    keyOf('embedding', embeddingModel.provider, embeddingModel.modelId, text),
    async ({ signal }) => {
      const { embedding } = await embed({ model: embeddingModel, value: text, abortSignal: signal })
      return Float32Array.from(embedding)
    },
    { ttlMs: 30 * dayMs, loadTimeoutMs: 60_000, signal: visitorSignal },
  )
}
