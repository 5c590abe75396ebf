/** The schema of an error reply (RFC 9457), for the OpenAPI document. */
import { missReasons, type Problem } from '@ringhold/sdk/internal/protocol'
import type { TSchema } from 'typebox'
import * as Type from 'typebox'

const text = (description: string) => Type.String({ description })

/** The fields of an error reply. The result of a failed command in a batch has the same fields. */
export const problemFields = {
  type: text('A URN that contains the code.'),
  title: text('The meaning of the code.'),
  status: Type.Integer({ description: 'The HTTP status.' }),
  detail: text('What went wrong in this request.'),
  advice: text('What to do about it.'),
  // The code is a string and not an enum, because a client generated from an enum would fail on the codes of a later
  // version.
  code: Type.String({ pattern: '^RINGHOLD_[A-Z_]+$', description: 'The error code. Match on it, not on the text.' }),
  retryable: Type.Boolean({ description: 'Whether the same request may succeed a moment later.' }),
  executed: Type.Enum(['no', 'unknown'], { description: 'With "no", it is safe to retry even a write.' }),
  node: Type.Optional(text('The node that replied.')),
  ring: Type.Optional(text('The checksum of the ring on that node.')),
  owner: Type.Optional(text('For RINGHOLD_WRONG_OWNER, the node that coordinates the key.')),
  reason: Type.Optional(Type.Enum([...missReasons], { description: 'Why the key is absent, if the node remembers.' })),
  outcomeForgotten: Type.Optional(
    Type.Boolean({ description: 'True if the node no longer remembers the outcome of a write that was retried.' }),
  ),
} satisfies Record<keyof Problem, TSchema>
