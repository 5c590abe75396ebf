/** Validates the arguments of `publish` and `subscribe`. */
import { types } from 'node:util'
import { type CallOptions, checkNames } from '../call-options.ts'
import {
  type Codec,
  checkCodec,
  copyOf,
  type Encoded,
  type EncodeOptions,
  encode,
  encodingOf,
} from '../codecs/codec.ts'
import { badOption, shown } from '../protocol/bad-option.ts'
import {
  channelBytesMax,
  defaultLimits,
  messageBytesMax,
  RingholdError,
  utf8BytesPerUnit,
  utf8Length,
} from '../protocol/index.ts'
import type { SubscribeOptions } from './subscription.ts'

export interface PublishOptions extends CallOptions {
  /** The content type of the message, as in `set`. Default: the type that matches the value. */
  readonly contentType?: string | undefined
  /** Default: `codec` of the client. */
  readonly codec?: Codec | undefined
}

const callNames = ['timeoutMs', 'signal', 'failOpen', 'codec']
const publishNames = new Set([...callNames, 'contentType'])
const subscribeNames = new Set([...callNames, 'raw', 'onGap', 'onError', 'bufferMax'])
const limits = { ...defaultLimits, valueBytesMax: messageBytesMax }

/** Throws RINGHOLD_BAD_CHANNEL unless a channel or pattern is a string of 1 to `channelBytesMax` bytes of UTF-8. */
export function checkChannel(name: unknown): asserts name is string {
  if (typeof name !== 'string') throw badChannel(`must be a string, not ${Array.isArray(name) ? 'array' : typeof name}`)
  if (name === '') throw badChannel('is empty')
  if (name.length * utf8BytesPerUnit > channelBytesMax && utf8Length(name) > channelBytesMax)
    throw badChannel(`is ${utf8Length(name)} bytes long, but the limit is ${channelBytesMax}`)
  if (!name.isWellFormed()) throw badChannel('contains a lone surrogate, which cannot be encoded as UTF-8')
}

export function checkPublishOptions(options: PublishOptions): void {
  checkNames(options, publishNames, 'publish')
  checkCodec(options.codec)
}

export function checkSubscribeOptions(options: SubscribeOptions): void {
  checkNames(options, subscribeNames, 'subscribe')
  checkCodec(options.codec)
  for (const name of ['onGap', 'onError'] as const)
    if (options[name] !== undefined && typeof options[name] !== 'function')
      throw badOption(`\`${name}\` must be a function`)
  const { raw, bufferMax } = options
  if (raw !== undefined && typeof raw !== 'boolean') throw badOption(`\`raw\` must be a boolean, not ${typeof raw}`)
  if (bufferMax !== undefined && !(Number.isSafeInteger(bufferMax) && bufferMax > 0))
    throw badOption(`\`bufferMax\` must be a positive integer, not ${shown(bufferMax)}`)
}

/** Encodes a message like a value. Throws RINGHOLD_MESSAGE_TOO_LARGE, and otherwise like `encode`. */
export function encodeMessage(value: unknown, { codec, contentType, events }: EncodeOptions): Encoded {
  try {
    const encoded = encode(value, { ...encodingOf(codec), contentType, limits, events })
    // A message can wait or be sent again, and the caller may reuse its buffer meanwhile.
    return types.isUint8Array(value) ? { ...encoded, value: copyOf(value) } : encoded
  } catch (error) {
    if (!(error instanceof RingholdError) || error.code !== 'RINGHOLD_VALUE_TOO_LARGE') throw error
    const detail = `the message is larger than ${messageBytesMax} bytes`
    throw new RingholdError('RINGHOLD_MESSAGE_TOO_LARGE', { detail })
  }
}

function badChannel(problem: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CHANNEL', { detail: `the channel or pattern ${problem}` })
}
