/** The nodes' statistics about publish and subscribe. */
import { countText } from '../output/format.ts'
import { tableOf } from '../output/table.ts'

const titles = {
  channels: 'CHANNELS',
  patterns: 'PATTERNS',
  subscribers: 'SUBSCRIBERS',
  published: 'PUBLISHED',
  delivered: 'DELIVERED',
  gaps: 'GAPS',
  closedSubscribers: 'CLOSED',
} as const
const fields = Object.keys(titles) as (keyof typeof titles)[]

/** The fields of `pubsub` in a node's statistics that the CLI uses. */
export type PubSubStats = Readonly<Record<keyof typeof titles, number>> & {
  readonly keyspaceSubscriptions?: number
}

/** Renders a table to append below another. Returns an empty string if no node has had a subscriber or a message. */
export function pubSubText(
  nodes: readonly { readonly node: string; readonly pubsub?: PubSubStats | undefined }[],
): string {
  if (!nodes.some(({ pubsub }) => fields.some((field) => pubsub?.[field]))) return ''
  const columns = fields.map((field) => ({ title: titles[field], align: 'right' }) as const)
  const rows = nodes.map(({ node, pubsub }) => [
    node,
    ...fields.map((field) => (pubsub ? countText(pubsub[field]) : '-')),
  ])
  return `\n\n${tableOf([{ title: 'NODE' }, ...columns], rows)}`
}
