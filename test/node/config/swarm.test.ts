import { readFileSync } from 'node:fs'
import type { NodeConfig } from '#node/config/config.js'
import { withTaskAddress } from '#node/config/swarm.js'
import { test } from '#tap'

const taskId = 'x7k2m9q4w1e8r5t3y6u0i2o4p'
const taskUrl = `http://cache_node.3.${taskId}:7101`
const hostname = '5f1c0a9e77b2'
const [ingress, gateway, overlay] = ['10.0.0.9', '172.18.0.4', '10.0.1.7']
const running = { 'tasks.node': ['10.0.1.3', '10.0.1.4'], [hostname]: [ingress, overlay] }

/** Returns the peer URL of a container with three networks, in which the given names resolve. */
function advertised(url: string, names: Record<string, string[]>, config: Partial<NodeConfig> = {}): Promise<string> {
  return withTaskAddress(
    url,
    { seeds: ['http://tasks.node:7101'], tls: undefined, ...config },
    {
      hostname,
      interfaces: () => [ingress, gateway, overlay].map((address) => ({ address, cidr: `${address}/24` })),
      lookUp: async (host) => names[host],
    },
  )
}

test('a Swarm task advertises its address in the network of its seeds', async (t) => {
  const stack = readFileSync(new URL('../../../deploy/swarm.yml', import.meta.url), 'utf8')
  const ofStack = /RINGHOLD_PEER_URL: '(.*)'/.exec(stack)?.[1]?.replace('{{.Task.Name}}', new URL(taskUrl).hostname)
  for (const url of [ofStack as string, `http://cache_node.${taskId}.${taskId}:7101`, `http://${hostname}:7101`])
    t.equal(await advertised(url, running), `http://${overlay}:7101`, url)
})

test('a task of a new stack advertises its only address, and its name if it has several', async (t) => {
  t.equal(await advertised(taskUrl, { [hostname]: [overlay, overlay] }), `http://${overlay}:7101`)
  t.equal(await advertised(taskUrl, { [hostname]: [ingress, overlay] }), taskUrl)
})

test('other host names stay, also in a Swarm', async (t) => {
  t.equal(await advertised('http://cache-1.example:7101', running), 'http://cache-1.example:7101')
  const own = `http://${hostname}:7101`
  t.equal(await advertised(own, { ...running, node: ['10.0.1.3'] }, { seeds: ['http://node:7101'] }), own)
})

test('a task keeps its name if peers check it against the certificate', async (t) => {
  const url = taskUrl.replace('http:', 'https:')
  const tls = { cert: 'cert.pem', key: 'key.pem', ca: undefined, isMutual: false, isOptional: false }
  t.equal(await advertised(url, running, { tls }), url)
  t.equal(await advertised(url, running, { tls: { ...tls, ca: 'ca.pem' } }), `https://${overlay}:7101`)
})
