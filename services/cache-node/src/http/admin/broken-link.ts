import * as Type from 'typebox'
import { linkFailures } from '../../membership/messages/message.ts'

/** The schema of the broken links in a node's statistics. */
export const BrokenLinkList = Type.Array(
  Type.Object({
    from: Type.String({ description: 'The node whose requests fail.' }),
    to: Type.String({ description: 'The node that they do not reach.' }),
    url: Type.String({ description: 'The peer URL that the unreachable node advertises.' }),
    reason: Type.Enum([...linkFailures]),
    waiting: Type.Optional(Type.String({ description: 'The node that stays off the ring because of this link.' })),
    readyOffRingMs: Type.Optional(
      Type.Integer({ minimum: 0, description: 'For how long that node has been off the ring, if it reports ready.' }),
    ),
  }),
  { description: 'The live peers that this node cannot reach, and the links that keep a node off the ring.' },
)
