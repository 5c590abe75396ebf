import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { channelProtocol, headerNames, readTopology, upgradeProtocol } from '@ringhold/sdk/internal/protocol'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/node.js'
import { release } from '#node/release.js'
import { newNode } from '#node/start-node.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, agree, sharedFleet } from '../../integration/in-process-fleet.ts'
import { send } from '../http/wire.ts'

type Request = readonly [method: string, path: string, headers?: Record<string, string>]

const key = '/v1/caches/default/keys/named'
const requests: readonly Request[] = [
  ['PUT', key],
  ['GET', key],
  ['GET', '/v1/topology'],
  ['GET', '/readyz'],
  ['POST', '/v1/commands'],
  ['GET', '/v1/stream', { connection: 'upgrade', upgrade: upgradeProtocol }],
  ['GET', '/v1/stream', { connection: 'upgrade', upgrade: channelProtocol }],
]

/** Sends a request that names a fleet, and returns the status with the error code, and the whole reply as text. */
function ask({ clientUrl }: CacheNode, [method, path, fields]: Request, fleetId: string) {
  return new Promise<{ outcome: string; reply: string }>((resolve, reject) => {
    const onReply = async (reply: IncomingMessage) => {
      const body = reply.statusCode === 101 ? '' : await text(reply)
      reply.socket?.destroy()
      const code = /"code":"(\w+)"/.exec(body)?.[1] ?? ''
      resolve({ outcome: `${reply.statusCode} ${code}`.trim(), reply: reply.rawHeaders.join() + body })
    }
    const headers = { ...fields, [headerNames.fleetId]: fleetId }
    request(clientUrl + path, { method, headers, agent: false }, onReply)
      .on('upgrade', onReply)
      .on('error', reject)
      .end()
  })
}

async function fleetIdsOf({ clientUrl }: CacheNode): Promise<readonly string[] | undefined> {
  return readTopology((await send(clientUrl, { path: '/v1/topology' })).body).fleetIds
}

test('a node executes requests that name its fleet, and no others', async (t) => {
  const [node] = (await sharedFleet(1)) as [CacheNode]
  const [id = ''] = (await fleetIdsOf(node)) ?? []
  for (const other of ['other', '', `${id}, other`, id.slice(1)])
    for (const each of requests) t.equal((await ask(node, each, other)).outcome, '421 RINGHOLD_OTHER_FLEET', each[1])
  t.equal((await send(node.clientUrl, { path: key })).status, 404, 'nothing was written')
  const statuses: number[] = []
  for (const each of requests) statuses.push(Number.parseInt((await ask(node, each, id)).outcome, 10))
  t.strictSame(statuses, [201, 200, 200, 200, 200, 101, 101])
  for (const upgrade of requests.slice(-2))
    t.match((await ask(node, upgrade, id)).reply, `${headerNames.fleetId},${id}`, 'an upgrade confirms the ID')
})

test('the check precedes those of the access token and the host, and does not reveal the ID', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-fleet-check-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const tokens = join(folder, 'tokens')
  writeFileSync(tokens, lineOf('admin', 'token-admin', ['admin']))
  const node = await addNode(t, [], 'n1', { tokens })
  const [id = ''] = node.fleetIds
  for (const [method, path, headers] of requests) {
    const { outcome, reply } = await ask(node, [method, path, { ...headers, host: 'cache.example.com' }], 'other')
    t.equal(outcome, '421 RINGHOLD_OTHER_FLEET', path)
    t.notMatch(reply, id)
  }
  t.equal((await ask(node, ['GET', key], id)).outcome, '401 RINGHOLD_UNAUTHORIZED', 'the ID is no credential')
})

test('a node that is looking for its fleet is not ready, and later answers to the IDs of its seed', async (t) => {
  const seed = await addNode(t, [], 'n1')
  const { peerUrl } = seed
  await seed.stop()
  const node = newNode({ name: 'n2', port: 0, peerPort: 0, seeds: [peerUrl], logLevel: 'silent' })
  t.teardown(() => node.cut())
  const started = node.start()
  await until(() => node.clientUrl !== '', 'the node listens')
  for (const each of requests) t.equal((await ask(node, each, 'any')).outcome, '503 RINGHOLD_NOT_READY', each[1])
  t.equal(await fleetIdsOf(node), undefined)
  const restarted = await addNode(t, [], 'n1', { peerPort: Number(new URL(peerUrl).port) })
  await started
  await agree([restarted, node])
  t.strictSame(await fleetIdsOf(node), restarted.fleetIds)
  t.equal((await ask(node, ['GET', '/v1/topology'], seed.fleetIds[0] as string)).outcome, '421 RINGHOLD_OTHER_FLEET')
})

test('the topology shows IDs that arrive without a change of the members', async (t) => {
  const node = await addNode(t, [], 'n1')
  const before = (await fleetIdsOf(node)) ?? []
  const { fleet, copies } = node.config
  const from = node.self as NonNullable<CacheNode['self']>
  const empty = { version: release, heartbeat: 1, digest: 0, rumours: [], heartbeats: [] }
  node.gossiper?.receive(0, { type: 'gossip', fleet, copies, fleetIds: ['zz'], from, ...empty })
  t.strictSame(await fleetIdsOf(node), [...before, 'zz'])
  t.equal((await ask(node, ['GET', '/readyz'], 'zz')).outcome, '200')
})
