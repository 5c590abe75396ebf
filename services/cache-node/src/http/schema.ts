/** Schema fragments that several routes share. */
import type { Ack } from '@ringhold/sdk/internal/protocol'
import type { TObject, TProperties, TSchema } from 'typebox'
import * as Type from 'typebox'
import type { ResponseHeader } from './header-schemas.ts'

declare module 'fastify' {
  /** Describes a route for the OpenAPI document (scripts/http-document.js) and for inputs/route-inputs.ts. */
  interface FastifySchema {
    /** The name of the operation, after which generated clients name their functions. */
    readonly operationId?: string
    readonly summary?: string
    readonly description?: string
    /** The request headers that the handler parses itself, by name. */
    readonly fields?: Readonly<Record<string, TSchema>>
    /** The query parameters for the OpenAPI document, if `querystring` validates them only as plain strings. */
    readonly parsedQuery?: TObject
    /** The request body for the OpenAPI document, if `body` is absent or less strict than the handler. */
    readonly takes?: { readonly required: boolean; readonly content: Content }
    /** Present if the route deletes or overwrites entries. If it takes no body, it must still read one as bytes. */
    readonly destroys?: Destruction
    /**
     * The route's replies, by HTTP status. A string instead of a `Reply` is the media type of a text body. JSON bodies
     * are described in `response`. Errors that every route can return need not be listed.
     */
    readonly replies?: Readonly<Record<number, ReplyDescription | string>>
    /** More HTTP error statuses that the route can return. Their descriptions come from the table of error codes. */
    readonly errors?: readonly number[]
  }
}

/** Says which entries a route deletes or overwrites: named keys, those with some tags, or those of a cache. */
export interface Destruction {
  readonly scope: 'key' | 'tags' | 'cache'
  /** Returns whether a request with this valid body changes anything. Default: every request does. */
  readonly when?: (body: unknown) => boolean
}

/** The schema of a body for each of its media types. */
export type Content = Readonly<Record<string, TSchema>>

/** Describes one reply of a route. */
export interface ReplyDescription {
  readonly description: string
  readonly content?: Content
  readonly headers?: readonly ResponseHeader[]
}

/** A body of raw bytes. */
export const Bytes = Type.String({ format: 'binary' })

/**
 * The body schema of a stored value, which can have any media type. application/octet-stream comes first, because
 * client generators use the first type that they know, and then treat every value as bytes.
 */
export const anyValue: Content = { 'application/octet-stream': Bytes, '*/*': Type.Unknown() }

/**
 * Returns the schema that documents a TTL. It is not used for validation: the handlers check TTLs themselves, so that
 * an invalid one gets RINGHOLD_BAD_TTL instead of a generic error.
 */
export function validTtlMs(description: string): TSchema {
  return Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER, description })
}

/** Schema options that reject unknown properties. */
export const strict = { additionalProperties: false } as const

/** A non-negative integer. */
export const Count = Type.Integer({ minimum: 0 })

/** Rejects every query parameter, so that a misspelled option is reported rather than ignored. */
export const NoQuery = Type.Object({}, strict)

/** The number of rows of a list whose request has no `limit`. */
export const limitDefault = 100

/** Returns the query schemas of a list: its own parameters, and a `limit` of up to `max`. */
export function listQuery<Parameters extends TProperties>(max: 1_000, parameters: Parameters) {
  const text = Type.String({ pattern: `^([1-9]\\d{0,2}|${max})$`, title: `an integer from 1 to ${max}` })
  const parsed = Type.Integer({ minimum: 1, maximum: max, description: `Default: ${limitDefault}.` })
  return {
    querystring: Type.Object({ limit: Type.Optional(text), ...parameters }, strict),
    parsedQuery: Type.Object({ limit: Type.Optional(parsed), ...parameters }),
  }
}

/** The query parameters of a write request. */
export const WriteQuery = Type.Object(
  {
    ack: Type.Optional(
      Type.Enum(['all', 'one', 'none'], {
        description: 'Reply when all reachable owners hold the write (the default), when one does, or immediately.',
      }),
    ),
  },
  strict,
)

/** Converts the `ack` query parameter to a command's `ack` field, where undefined means the default, `all`. */
export function ackOf(ack: Ack | undefined): 'one' | 'none' | undefined {
  return ack === 'all' ? undefined : ack
}
