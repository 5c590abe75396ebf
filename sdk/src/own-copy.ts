/** What one node holds of a key, whoever owns it: for looking inside a fleet. */
import type { CallSettings } from './call-options.ts'
import type { Engine, ResultDecoder } from './engine.ts'
import { badOption } from './fleet/fleet.ts'
import { errorOf, type GetCommand, type Hit, headerNames, keyPath, RingholdError } from './protocol/index.ts'

/** CopyRole is what a node is to a key. A stray is a copy that will be dropped. */
export type CopyRole = 'coordinator' | 'replica' | 'stray'

export interface Whose {
  readonly engine: Engine
  /** The name of the node. */
  readonly node: string
  readonly settings: CallSettings
}

/** ownCopy reads it as any other hit, and tells what the node is to the key; undefined: it holds nothing. */
export async function ownCopy<T extends object>(
  { engine, node, settings }: Whose,
  { cache, key }: GetCommand,
  { read }: ResultDecoder<GetCommand, T | undefined>,
): Promise<(T & { readonly role: CopyRole }) | undefined> {
  const request = { method: 'GET', path: `${keyPath(cache, key)}?copy=own`, headers: {} } as const
  const reply = await engine.plainCalls.run(settings, async (over) => {
    const peer = engine.fleet.node(node)
    if (peer === undefined) throw badOption(`the fleet has no node ${JSON.stringify(node)}`)
    const answer = await peer.connection.exchange(request, over)
    if (answer.type === 'aborted') throw new RingholdError('RINGHOLD_TIMEOUT', { node, executed: 'no' })
    if (answer.type !== 'answered') throw answer.error
    return answer.reply
  })
  const { status, headers, body } = reply
  if (status === 404) return undefined
  if (status !== 200) throw refusalOf(errorOf(reply), node)
  const ttl = headers[headerNames.ttl]
  const hit: Hit = {
    type: 'hit',
    value: body,
    contentType: String(headers['content-type']),
    version: Number(String(headers.etag).replaceAll('"', '')),
    ttlMs: ttl === undefined ? undefined : Number(ttl),
  }
  const command: GetCommand = { type: 'get', cache, key }
  const [, role] = /detail=(\w+)/.exec(String(headers['cache-status'])) ?? []
  const entry = read(hit, command)
  return entry && { ...entry, role: role as CopyRole }
}

/** A node of the first release takes no query here; a bad key or cache has a code of its own. */
function refusalOf(error: RingholdError, node: string): RingholdError {
  return error.code === 'RINGHOLD_BAD_REQUEST'
    ? new RingholdError('RINGHOLD_UNSUPPORTED', { node, cause: error })
    : error
}
