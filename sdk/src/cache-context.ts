import type { CacheSettings } from './call-options.ts'
import type { Target } from './commands.ts'
import type { FeatureEngine } from './engine.ts'
import type { KeptValues } from './near-cache/kept-values.ts'
import type { Command } from './protocol/index.ts'
import type { ValueDecoders } from './results.ts'
import { bindContext } from './time/async-context.ts'
import type { Validator } from './validation/validator.ts'

/** A cache's settings together with the client state that all its features need. */
export interface CacheContext {
  readonly engine: FeatureEngine
  readonly target: Target
  readonly settings: CacheSettings
  readonly kept: KeptValues
  readonly decoders: ValueDecoders
  /** Whether the cache's codec is the application's own. */
  readonly hasCustomCodec: boolean
  /** Applies the cache's schema, if it has one. */
  readonly validator: Validator | undefined
  /** A write supersedes the load in flight of its key, which could otherwise overwrite it. */
  readonly loads: { supersede(write: Command): void }
}

/** Returns the decoder for one call, so that the application's codec runs in that call's async context. */
export function decoderOfCall<Decoder extends { readonly read: (outcome: never, command: never) => unknown }>(
  { hasCustomCodec }: CacheContext,
  decoder: Decoder,
): Decoder {
  return hasCustomCodec ? { ...decoder, read: bindContext(decoder.read) } : decoder
}
