/** Schema fragments that several routes share. */
import type { Ack } from '@ringhold/sdk/protocol'
import * as Type from 'typebox'

declare module 'fastify' {
  /** Extra route documentation, from which scripts/http-document.js generates the OpenAPI document. */
  interface FastifySchema {
    readonly summary?: string
    /** Descriptions of the request headers that the handler parses itself, by header name. */
    readonly fields?: Readonly<Record<string, string>>
    /** The media type of a request body that the handler parses itself. */
    readonly takes?: string
    /** For each status code, the media type of the reply, or a description if it has no body. */
    readonly replies?: Readonly<Record<number, string>>
  }
}

/** Schema options that reject unknown properties. */
export const strict = { additionalProperties: false } as const

/** A non-negative integer. */
export const Count = Type.Integer({ minimum: 0 })

/** Rejects every query parameter, so that a misspelled option is reported rather than ignored. */
export const NoQuery = Type.Object({}, strict)

/** The query parameters of a write request. */
export const WriteQuery = Type.Object({ ack: Type.Optional(Type.Enum(['all', 'one', 'none'])) }, strict)

/** Converts the `ack` query parameter to a command's `ack` field, where undefined means the default, `all`. */
export function ackOf(ack: Ack | undefined): 'one' | 'none' | undefined {
  return ack === 'all' ? undefined : ack
}
