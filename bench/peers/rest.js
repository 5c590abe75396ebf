/**
 * Uses wrk to compare HTTP GETs from a key's coordinator, GETs forwarded by another node, and a bare node:http server
 * that sends the same bytes. The servers alternate so that background noise affects them equally. On a noisy machine,
 * CPU time per request is more reliable than throughput.
 */

import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../test/support/free-ports.ts'
import { until } from '../../test/support/until.ts'
import { startNodes } from '../nodes.js'
import { cpuMsOf, host, isInstalled, start } from './processes.js'

const path = '/v1/caches/default/keys/user:000042'
/** Response headers that Node.js adds automatically. */
const ofNode = new Set(['date', 'connection', 'keep-alive'])

/** Warms up each server and returns one result per round and server. Returns an empty array if wrk is not installed. */
export async function restBesideBare(times) {
  if (!isInstalled('wrk')) {
    console.log('skipping the REST benchmark: wrk is not installed')
    return []
  }
  const started = []
  try {
    // Measure a single node first. The two-node fleet starts only afterwards, because even idle nodes use some CPU.
    const node = await startNodes(1)
    started.push(node)
    const bare = await startBare(await setOne(node.ports[0]), started)
    const alone = theNode(node, node.ports[0])
    warm([alone, bare], times)
    const results = inTurns([alone, bare], times)
    const pair = await startNodes(2)
    started.push(pair)
    await Promise.all(pair.ports.map(setOne))
    const passing = theNode(pair, await passingOn(pair.ports))
    warm([passing], times)
    const passedOn = inTurns([passing, bare], times)
    return [...results, ...passedOn.map((result) => ({ ...result, scenario: 'REST GET, passed on' }))]
  } finally {
    await Promise.all(started.map((servers) => servers.stop()))
  }
}

/**
 * Describes one node as a target for the load generator. The CPU time reported for the target is that of the whole
 * fleet.
 */
function theNode(fleet, port) {
  return { client: 'node', port, cpuMs: () => fleet.cpuMs() }
}

/** Writes the benchmark key through one node and returns the response to a GET for it. */
async function setOne(port) {
  const headers = { 'content-type': 'text/plain; charset=utf-8' }
  await fetch(urlOf(port), { method: 'PUT', headers, body: 'x'.repeat(100) })
  return fetch(urlOf(port))
}

/** Starts a bare node:http server that replays the given response. */
async function startBare(reply, started) {
  const fields = [...reply.headers].filter(([name]) => !ofNode.has(name)).flat()
  const [port] = await freePorts(1)
  const given = JSON.stringify({ fields, body: await reply.text() })
  const child = start(process.execPath, [
    fileURLToPath(new URL('./bare-http.js', import.meta.url)),
    String(port),
    given,
  ])
  started.push({ stop: () => child.kill('SIGKILL') })
  await until(() => fetch(urlOf(port)).then(({ ok }) => ok), 'the bare server answers')
  return { client: 'bare node:http', port, cpuMs: () => cpuMsOf(child.pid) }
}

/** Returns the port of a node that forwards requests for the benchmark key. */
async function passingOn(ports) {
  for (const port of ports) {
    const reply = await fetch(urlOf(port))
    if (reply.headers.get('cache-status').includes('forwarded')) return port
  }
  throw new Error('no node forwarded the request')
}

function warm(servers, { warmS }) {
  for (const server of servers) load(server, warmS)
}

function inTurns(servers, { rounds, runS }) {
  const results = []
  for (let round = 1; round <= rounds; round++) {
    for (const server of servers) results.push({ round, scenario: 'REST GET', ...load(server, runS) })
  }
  return results
}

function load({ client, port, cpuMs }, seconds) {
  const before = cpuMs()
  const said = execFileSync('wrk', ['-t1', '-c32', `-d${seconds}s`, urlOf(port)]).toString()
  const requests = Number(/(\d+) requests in/.exec(said)[1])
  const perSecond = Number(/Requests\/sec:\s+([\d.]+)/.exec(said)[1])
  return { client, perSecond, serverUs: ((cpuMs() - before) * 1_000) / requests }
}

function urlOf(port) {
  return `http://${host}:${port}${path}`
}

/** Formats the median results of the REST benchmark. */
export function restTableOf(results, median) {
  return [
    lineOf('plain REST GET', 'REST GET', results, median),
    lineOf('through another node', 'REST GET, passed on', results, median),
  ]
    .filter(Boolean)
    .join('\n')
}

function lineOf(title, scenario, all, median) {
  const results = all.filter((result) => result.scenario === scenario)
  if (results.length === 0) return ''
  const of = (client, figure) => results.filter((each) => each.client === client).map((each) => each[figure])
  const ratio = (figure, isRate) => {
    const bares = of('bare node:http', figure)
    return median(of('node', figure).map((our, round) => (isRate ? our / bares[round] : bares[round] / our))).toFixed(2)
  }
  const us = (client) => median(of(client, 'serverUs')).toFixed(1)
  return [
    `${title}, wrk -t1 -c32: ${ratio('perSecond', true)} × the requests per second of a bare node:http server,`,
    `${ratio('serverUs', false)} × its CPU efficiency (${us('node')} vs. ${us('bare node:http')} µs per request)`,
  ].join('\n')
}
