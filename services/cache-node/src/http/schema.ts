/** Schema fragments that several routes share. */
import type { Ack } from '@ringhold/sdk/protocol'
import type { TObject, TSchema } from 'typebox'
import * as Type from 'typebox'
import type { ResponseHeader } from './header-schemas.ts'

declare module 'fastify' {
  /** Extra route documentation, from which scripts/http-document.js generates the OpenAPI document. */
  interface FastifySchema {
    /** The name of the operation, after which generated clients name their functions. */
    readonly operationId?: string
    readonly summary?: string
    readonly description?: string
    /** The request headers that the handler parses itself, by name. */
    readonly fields?: Readonly<Record<string, TSchema>>
    /** The query parameters, if the handler parses them further than `querystring` does. */
    readonly parsedQuery?: TObject
    /** The request body, if the handler parses it itself or checks more than `body` does. */
    readonly takes?: { readonly required: boolean; readonly content: Content }
    /**
     * The replies by status. A string is the media type of a text body. A JSON body comes from `response`, and the body
     * of an error is a problem. The generator adds the errors that all routes, or all routes of a cache, can return.
     */
    readonly replies?: Readonly<Record<number, Reply | string>>
    /** Further error statuses, which the table of error codes describes. */
    readonly errors?: readonly number[]
  }
}

/** The schema of a body for each of its media types. */
export type Content = Readonly<Record<string, TSchema>>

/** Describes one reply of a route. */
export interface Reply {
  readonly description: string
  readonly content?: Content
  readonly headers?: readonly ResponseHeader[]
}

/** A body of raw bytes. */
export const Bytes = Type.String({ format: 'binary' })

/**
 * A stored value, which can have any media type. Client generators use the first media type that they know, so
 * application/octet-stream makes them pass every value through as bytes.
 */
export const anyValue: Content = { 'application/octet-stream': Bytes, '*/*': Type.Unknown() }

/**
 * Returns the schema of a TTL in the OpenAPI document. Routes validate a TTL as any number and check it afterwards, so
 * that an invalid one gets RINGHOLD_BAD_TTL.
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
