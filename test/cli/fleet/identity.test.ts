import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { headerNames } from '@ringhold/sdk/internal/protocol'
import { clientSeedsOf, proxyRequest } from '#cli/console/proxy.js'
import { FleetFollower } from '#cli/fleet/follower.js'
import { viewsOf } from '#cli/fleet/survey.js'
import type { CacheNode, NodeConfig } from '#node/index.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { called } from '../ringhold.ts'

const options = { timeoutMs: 30_000 }

/** An address that can change hands: an HTTP proxy whose `url` ends with a path prefix. */
interface Address {
  readonly url: string
  /** The base URL of the node behind the address. Without one, the proxy closes each connection. */
  to: string | undefined
  /** Whether the node neither checks nor reports fleet IDs, like one that is still joining. */
  hasNoId: boolean
  /** The paths of the requests that have arrived. */
  readonly paths: string[]
}

async function newAddress(t: Test): Promise<Address> {
  const server = createServer((incoming, response) => {
    const path = (incoming.url as string).slice('/cache'.length)
    address.paths.push(path)
    if (address.to === undefined) return response.destroy()
    if (address.hasNoId) delete incoming.headers[headerNames.fleetId]
    const forwarded = request(address.to + path, { method: incoming.method, headers: incoming.headers, agent: false })
    forwarded.on('error', () => response.destroy())
    forwarded.on('response', async (reply) => {
      const body = await text(reply)
      response.writeHead(reply.statusCode as number, { 'content-type': reply.headers['content-type'] ?? '' })
      response.end(address.hasNoId ? body.replace(/"fleetIds":\[.*?\],/, '') : body)
    })
    incoming.pipe(forwarded)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/cache`
  const address: Address = { url, to: undefined, hasNoId: false, paths: [] }
  return address
}

/** Starts a node that advertises an address, and returns it with the URL of its own port. */
async function nodeAt(t: Test, { url }: Address, others: CacheNode[], name: string, config: Partial<NodeConfig> = {}) {
  const node = await addNode(t, others, name, { url, ...config })
  return { node, url: `http://127.0.0.1:${(node.clientServer.address() as AddressInfo).port}` }
}

test('commands keep to their fleet and its members when addresses lead elsewhere', async (t) => {
  const [one, two] = [await newAddress(t), await newAddress(t)]
  const n1 = await nodeAt(t, one, [], 'n1')
  const n2 = await nodeAt(t, two, [n1.node], 'n2')
  const twin = await nodeAt(t, two, [], 'n2')
  const staging = await nodeAt(t, two, [], 'n2', { fleet: 'staging' })
  await agree([n1.node, n2.node])
  await settle([n1.node, n2.node])
  for (const { url } of [twin, staging]) await fetch(`${url}/v1/caches/foreign/keys/a`, { method: 'PUT', body: '1' })
  const run = (line: string, seeds = one.url) => called(line.split(' '), { RINGHOLD_NODES: seeds })
  const lead = (first: string | undefined, second: string | undefined, hasNoId = false) => {
    one.to = first
    Object.assign(two, { to: second, hasNoId })
  }

  lead(n1.url, n2.url)
  t.match(await run('stats'), { code: 0, stderr: /^$/ }, 'URLs may have a path prefix')
  t.match(await run('members', `${n1.url}/docs`), { code: 0, stderr: /^$/ }, 'a path that is no prefix is ignored')
  const follower = new FleetFollower()
  await follower.survey([one.url], options)

  await t.test('a node of another fleet is left out, even if it has the name of the member', async (t) => {
    for (const [other, hasNoId] of [
      [twin, false],
      [staging, true],
    ] as const) {
      lead(n1.url, other.url, hasNoId)
      two.paths.length = 0
      for (const seeds of [one.url, `${two.url},${one.url}`]) {
        for (const command of ['caches', 'stats', 'misses', 'clients', 'members', 'ping']) {
          const ran = await run(command, seeds)
          t.match(ran, { code: 4, stderr: /The address of n2 leads to another node/ }, command)
          t.notMatch(ran.stdout, 'foreign')
        }
      }
      const targets = follower.targets([one.url]).reverse()
      const path = '/v1/caches/foreign/keys?all=true'
      const clear = { method: 'DELETE', path, body: Buffer.alloc(0), token: undefined }
      t.equal((await proxyRequest(clear, targets)).statusCode, 204, 'the console goes on to the next node')
      t.strictSame(await clientSeedsOf(targets, undefined), [one.url])
      t.strictSame([...new Set(two.paths)], ['/v1/topology'], 'the node gets no other request')
    }
  })

  await t.test('a seed of a separate fleet with the same name is a problem', async (t) => {
    lead(n1.url, n2.url)
    const seeds = `${twin.url},${one.url}`
    const stdout = /belongs to a separate fleet with the same name/
    t.match(await run('members', seeds), { code: 4, stdout, stderr: `Another fleet responds at ${twin.url}` })
    t.match(await run('wait 2 --timeout 1s', seeds), { code: 4 })
  })

  await t.test("one node's figures do not appear under several names", async (t) => {
    lead(n1.url, n1.url)
    const { nodes } = JSON.parse((await run('stats --json', n2.url)).stdout)
    t.match(nodes, [{ status: 'alive' }, { status: 'alive' }], 'n2 is asked at the seed')
    t.match(await run('clients --json', n2.url), { code: 0, stdout: /"node":"n2"/ })
    t.match(await run('stats'), { code: 4, stdout: /n2 +unreachable/, stderr: /n2 leads to another node/ })
  })

  await t.test('a forwarded port gives the figures of its node, and an explanation', async (t) => {
    lead(undefined, undefined)
    const stderr = `Only n1 is reachable, at ${n1.url}, although it lists n2 as running.`
    t.match(await run('stats', n1.url), { code: 4, stdout: /n1 +alive[\s\S]*n2 +unreachable/, stderr })
  })

  await t.test(
    'a running command moves only to a fleet of its name at a seed, and only as a last resort',
    async (t) => {
      const fleetId = async () => viewsOf(await follower.survey([one.url], options))[0]?.fleetIds?.[0]
      lead(twin.url, n2.url)
      t.equal(await fleetId(), n1.node.fleetIds[0], 'a member still responds')
      lead(undefined, twin.url)
      await t.rejects(fleetId(), { code: 'RINGHOLD_NO_NODES' }, 'the other fleet is not at a seed')
      lead(staging.url, undefined)
      await t.rejects(fleetId(), { code: 'RINGHOLD_NO_NODES' }, 'the other fleet has another name')
      lead(twin.url, undefined)
      t.equal(await fleetId(), twin.node.fleetIds[0])
      lead(n1.url, twin.url)
      t.equal(await fleetId(), n1.node.fleetIds[0], 'the former fleet is back')
    },
  )

  await t.test('top outlasts a restart of the whole fleet', async (t) => {
    lead(n1.url, n2.url)
    one.paths.length = 0
    const top = run('top --every 200ms --times 5')
    await until(() => one.paths.includes('/v1/stats'), 'the first poll')
    lead(undefined, undefined)
    one.paths.length = 0
    await until(() => one.paths.length >= 3, 'a poll without a reply')
    lead(twin.url, twin.url)
    t.match(await top, { code: 0, stdout: /\ntotal( +-){8}\n\nStill trying: no node responded[\s\S]*\nn2 +0 / })
  })
})
