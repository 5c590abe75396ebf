/**
 * Records the status, header names and JSON fields of a node's responses for each HTTP route, method, header and query
 * parameter.
 */
import { once } from 'node:events'
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import { json, text } from 'node:stream/consumers'
import type { Explanation } from '@ringhold/cache-node'
import { framesContentType, type Topology, upgradeProtocol } from '@ringhold/sdk/internal/protocol'
import { fieldsOf } from './fields.ts'

interface SampleRequest {
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  /** Sends the request to a node that does not own the key. */
  readonly elsewhere?: boolean
}

export interface Answer {
  readonly status: number
  readonly headers: readonly string[]
  /** The field paths of the response body, if it is JSON. */
  readonly fields?: readonly string[]
}

const key = '/v1/caches/default/keys/greeting'
const plain = { 'content-type': 'text/plain' }

/** The order matters, because each request depends on the state left by the previous ones. */
const sampleRequests: readonly [request: string, ask?: SampleRequest][] = [
  [`PUT ${key}`, { headers: { ...plain, 'ttl-ms': '600000', 'if-none-match': '*' }, body: 'hello' }],
  [`GET ${key}`],
  [`HEAD ${key}`],
  [`GET ${key}`, { elsewhere: true }],
  [`GET ${key}`, { elsewhere: true, headers: { 'ringhold-route': 'direct' } }],
  [`GET ${key}`, { headers: { 'if-none-match': '*' } }],
  [`GET ${key}`, { headers: { 'if-match': '"1"' } }],
  [`PUT ${key}`, { headers: { ...plain, 'if-match': '*' }, body: 'hello again' }],
  [`PUT ${key}`, { headers: { ...plain, 'if-match': '"1"' }, body: 'never' }],
  [`PUT ${key}`, { headers: { ...plain, 'if-none-match': '*' }, body: 'never' }],
  [`PUT ${key}`, { headers: { ...plain, 'ttl-ms': 'soon' }, body: 'never' }],
  [`PUT ${key}`, { headers: { ...plain, 'content-encoding': 'gzip' }, body: 'never' }],
  [`PUT ${key}?ack=all`, { headers: plain, body: 'all' }],
  [`PUT ${key}?ack=one`, { headers: plain, body: 'one' }],
  [`PUT ${key}?ack=none`, { headers: plain, body: 'none' }],
  [`DELETE ${key}`, { headers: { 'if-match': '"1"' } }],
  [`DELETE ${key}`],
  [`DELETE ${key}`],
  [`DELETE ${key}?ack=none`],
  [`GET ${key}`],
  [`POST ${key}`],
  ['POST /v1/commands', { headers: { 'content-type': framesContentType }, body: '' }],
  ['GET /v1/stream', { headers: { connection: 'upgrade', upgrade: upgradeProtocol } }],
  ['GET /v1/topology'],
  ['GET /v1/topology', { headers: { 'if-none-match': '*', prefer: 'wait=1' } }],
  ['GET /v1/explain/default/greeting'],
  ['GET /v1/stats'],
  ['GET /livez'],
  ['GET /readyz'],
  ['GET /nowhere'],
]

/** Transport-level headers, which Node.js and proxies control and which are not part of the API. */
const transportHeaders = new Set(['connection', 'content-length', 'date', 'keep-alive', 'transfer-encoding'])

/** Sends all sample requests to a fleet and returns the responses, keyed by a description of the request. */
export async function answersOf(url: string): Promise<Record<string, Answer>> {
  const { members } = (await readJson(`${url}/v1/topology`)) as Topology
  const { owners } = (await readJson(`${url}/v1/explain/default/greeting`)) as Explanation
  const [owner, other] = [owners[0], members.find(({ name }) => !owners.some((one) => one.name === name))]
  if (owner === undefined || other === undefined) throw new Error('the fleet needs a node that does not own the key')
  const answers: Record<string, Answer> = {}
  for (const [at, [line, ask = {}]] of sampleRequests.entries()) {
    const extras = Object.entries({ ...ask.headers, ...(ask.elsewhere && { at: 'no owner' }) })
    const title = [`${at + 1}. ${line}`, ...extras.map((extra) => extra.join(': '))].join(' · ')
    answers[title] = await answerTo(ask.elsewhere ? other.url : owner.url, line, ask)
  }
  return answers
}

async function answerTo(base: string, line: string, { headers = {}, body }: SampleRequest): Promise<Answer> {
  const [method, path] = line.split(' ') as [string, string]
  const asked = request(`${base}${path}`, { method, headers, agent: false })
  asked.end(body)
  const reply = await Promise.race([once(asked, 'response'), once(asked, 'upgrade')])
  const { statusCode: status = 0, headers: fields } = reply[0] as IncomingMessage
  const names = namesOf(fields)
  if (status === 101) {
    reply[1].destroy()
    return { status, headers: names }
  }
  const content = await text(reply[0])
  const isJson = /json/.test(fields['content-type'] ?? '') && content !== ''
  return { status, headers: names, ...(isJson && { fields: fieldsOf(JSON.parse(content)) }) }
}

function namesOf(headers: IncomingHttpHeaders): string[] {
  return Object.keys(headers)
    .filter((name) => !transportHeaders.has(name))
    .sort()
}

async function readJson(url: string): Promise<unknown> {
  const [reply] = await once(request(url, { agent: false }).end(), 'response')
  return json(reply)
}
