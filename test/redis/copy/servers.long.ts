/** Imports and exports with clusters, TLS and credentials, and with servers that fail midway. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { StateFolder } from '#cli/local-fleet/state-folder.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { guidedFleet } from '../../cli/local-fleet/guided-fleet.ts'
import { called, fleetPorts, ringhold, stateFolder } from '../../cli/ringhold.ts'
import { replicated, startNodes } from '../servers.ts'
import { atCommand, cliOf, connectTo, setsOf, startEnds, startProxy, startServer, urlOf } from './ends.ts'

const bin = join(import.meta.dirname, '../../../cli/bin/ringhold.js')

test('the primaries of a cluster are found, and a moving slot fails the import', async (t) => {
  const { run, json, port, client } = await startEnds(t)
  const busPorts = await freePorts(3)
  const servers = []
  for (const bus of busPorts)
    servers.push(await startServer(t, ['--cluster-enabled', 'yes', '--cluster-port', `${bus}`]))
  const primaries = await Promise.all(servers.map(({ port }) => connectTo(t, port)))
  const [first, second] = primaries
  for (const [at, primary] of primaries.entries()) {
    await primary.send('CLUSTER', 'SET-CONFIG-EPOCH', `${at + 1}`)
    await primary.send('CLUSTER', 'ADDSLOTSRANGE', `${at * 5_462}`, `${Math.min(16_383, at * 5_462 + 5_461)}`)
  }
  const url = servers[0]?.url as string
  t.match(await run('import', url), { code: 1, stderr: 'serves only 5462 of its 16384 slots' })
  for (const at of [1, 2]) await first?.send('CLUSTER', 'MEET', '127.0.0.1', `${servers[at]?.port}`, `${busPorts[at]}`)
  for (const primary of primaries)
    await until(async () => String(await primary.send('CLUSTER', 'INFO')).includes('state:ok'), 'the cluster is up')

  await port.pipeline([...setsOf(300), ['HSET', '\xff{tag}', 'a', 'b']])
  t.match(await json('export', url), { code: 0, copied: 301 })
  for (const primary of primaries) t.not(await primary.send('DBSIZE'), ':0')
  t.match(await json('import', url, '--cache', 'back'), { code: 0, copied: 301 })
  t.equal(await client.cache('back').count(), 301)
  await first?.send('CLUSTER', 'SETSLOT', '0', 'MIGRATING', String(await second?.send('CLUSTER', 'MYID')).slice(1))
  t.match(await run('import', url), { code: 1, stderr: 'the cluster has moved slots' })
})

test('a user that may only read is enough, over TLS with a private CA, and no password is printed', async (t) => {
  const { node, client } = await startEnds(t)
  const folder = stateFolder(t)
  await called(['certs', folder, 'node'], {})
  const [ca = '', cert = '', key = ''] = ['ca.pem', 'node.pem', 'node-key.pem'].map((file) => join(folder, file))
  const [tlsPort] = await freePorts(1)
  const flags = ['--tls-port', `${tlsPort}`, '--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca]
  const server = await startServer(t, flags)
  const password = 'p@ss/secret'
  await (await connectTo(t, server.port)).pipeline([
    ['SET', 'string', 'x', 'EX', '600'],
    ['SET', 'large', 'x'.repeat(20_000)],
    ['HSET', 'hash', 'a', 'b'],
    ['SADD', 'set', 'a'],
    ['ZADD', 'zset', '1', 'a'],
    ['ACL', 'SETUSER', 'reader', 'on', `>${password}`, '~*', '+@read'],
    ['ACL', 'SETUSER', 'default', 'resetpass', '>other'],
  ])
  const tls = ['--redis-ca', ca, '--redis-cert', cert, '--redis-key', key]
  const at = (credentials: string, rest = `127.0.0.1:${tlsPort}`) => `rediss://${credentials}@${rest}`
  const { run } = cliOf(node.clientUrl)
  const full = at(`reader:${encodeURIComponent(password)}`)
  const rows: [words: string[], code: number, output: string][] = [
    [[full, ...tls], 0, `Imported 5 of 5 keys from rediss://127.0.0.1:${tlsPort}/0`],
    [[at('reader:wrong-secret'), ...tls], 2, 'does not accept the user or the password'],
    [[server.url], 2, 'requires a password'],
    [[`redis://:other@127.0.0.1:${server.port}/99`], 2, 'only the databases 0 to 31'],
    [[`redis://:other@127.0.0.1:${server.port}/99`, '--cache', 'a'], 2, 'refuses the database 99'],
    [[full], 1, 'A private CA needs --redis-ca'],
    [[full.replace('rediss', 'redis')], 1, 'A server with TLS needs rediss://'],
    [[`redis://:secret@127.0.0.1:${(await freePorts(1))[0]}`], 1, 'ECONNREFUSED'],
    [[`redis://:secret@${new URL(node.clientUrl).host}`], 1, 'cannot connect to Redis'],
  ]
  for (const [words, code, output] of rows) {
    const ran = await run('import', ...words)
    t.match({ code: ran.code, output: ran.stdout + ran.stderr }, { code, output })
    t.notMatch(ran.stdout + ran.stderr, /secret/)
  }
  t.equal(await client.count(), 5)
  const withVariable = cliOf(node.clientUrl, { REDISCLI_AUTH: password })
  t.match(await withVariable.json('import', at('reader'), ...tls), { code: 0, identical: 5 })
})

test('the bundled command reaches a fleet with access tokens and TLS', async (t) => {
  const server = await startServer(t)
  const fleet = await guidedFleet(t, await fleetPorts())
  const env = { ...fleet.env, RINGHOLD_TOKEN: new StateFolder(fleet.env).readToken() }
  t.match(await ringhold(['import', server.url], { env: fleet.env }), { code: 1, stderr: 'RINGHOLD_UNAUTHORIZED' })
  await (await connectTo(t, server.port)).send('SET', 'session:1', 'ada')
  t.match(await ringhold(['import', server.url], { env }), { code: 0, stdout: 'Imported 1 of 1 key' })
  t.match(await ringhold(['export', urlOf(server.port, 1), '--cache', 'default'], { env }), { code: 0 })
  t.equal(await (await connectTo(t, server.port, 1)).send('GET', 'session:1'), '$ada')
  await fleet.stop()
})

test('if Redis closes the connection or falls silent, the command says so, and a second run completes it', async (t) => {
  const { run, json, redis, port, server, url } = await startEnds(t)
  await redis.pipeline(setsOf(3_000))
  const cut = (word: string, nth: number, action: () => unknown) =>
    startProxy(t, server.port, { before: atCommand(word, nth, action) }).then(urlOf)
  const close = () => Promise.reject(new Error('closed'))
  const stderr =
    /^ringhold: RINGHOLD_INCOMPLETE: the import stopped after copying [\d,]+ keys?: the connection .* was lost/
  const closed = await run('import', await cut('EVAL_RO', 4, close), '--values', 'text')
  t.match(closed, { code: 1, stderr })
  const copied = /copying ([\d,]+)/.exec(closed.stderr)?.[1]?.replace(',', '')
  t.equal(await port.send('DBSIZE'), `:${copied}`, 'the unchecked writes were removed')
  const silent = await cut('SCAN', 2, () => new Promise(() => {}))
  t.match(await run('import', silent, '--values', 'text', '--timeout', '2s'), { code: 1, stderr: 'no reply within' })
  t.match(await json('import', url), { code: 0, keys: 3_000 })
  t.equal(await port.send('DBSIZE'), ':3000')

  await redis.send('FLUSHDB')
  t.match(await run('export', await cut('SET', 2, close)), { code: 1, stderr: /the export stopped after .* was lost/ })
  t.match(await json('export', url), { code: 0, keys: 3_000 })
  t.equal(await redis.send('DBSIZE'), ':3000')
})

test('Ctrl-C finishes the checks, and a second run completes the copy', async (t) => {
  const { json, redis, port, server, node, url } = await startEnds(t)
  for (const direction of ['import', 'export']) {
    const [source, target] = direction === 'import' ? [redis, port] : [port, redis]
    await target.send('FLUSHDB')
    await source.pipeline(setsOf(3_000))
    const interrupt = async () => {
      await source.send('FLUSHDB')
      child.kill('SIGINT')
    }
    const staging = {
      before: direction === 'import' ? atCommand('EVAL_RO', 2, interrupt) : atCommand('SET', 1, interrupt),
    }
    const words = [direction, urlOf(await startProxy(t, server.port, staging)), '--seeds', node.clientUrl]
    if (direction === 'import') words.push('--values', 'text')
    const child = spawn(process.execPath, [bin, ...words])
    const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')])
    t.match({ code, stderr }, { code: 1, stderr: /was interrupted after .* has checked all its writes/ })
    t.equal(await target.send('DBSIZE'), ':0', `the ${direction} has removed the keys that were deleted`)
    await source.pipeline(setsOf(3_000))
    t.match(await json(direction, url), { code: 0, copied: 3_000 })
  }
})

test('a second Ctrl-C ends the command at once, and says that writes are unchecked', async (t) => {
  const { redis, server, node } = await startEnds(t)
  await redis.send('SET', 'a', 'x')
  const interrupt = () => until(() => !child.kill('SIGINT'), 'the command has ended', { everyMs: 100 })
  const url = urlOf(await startProxy(t, server.port, { before: atCommand('EVAL_RO', 2, interrupt) }))
  const child = spawn(process.execPath, [bin, 'import', url, '--values', 'text', '--seeds', node.clientUrl])
  const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')])
  t.match({ code, stderr }, { code: 1, stderr: /its last writes are unchecked.*empty the target/ })
})

test('a node that crashes midway costs no key', async (t) => {
  const [server, nodes] = await Promise.all([startServer(t), startNodes(t, 3)])
  const [redis, back] = [await connectTo(t, server.port), await connectTo(t, server.port, 1)]
  await Promise.all([redis.pipeline(setsOf(3_000)), replicated(nodes)])
  const { run, json } = cliOf(nodes[0]?.url as string)
  const crashing = (word: string, nth: number, at: number) =>
    startProxy(t, server.port, { before: atCommand(word, nth, () => nodes[at]?.process.child.kill('SIGKILL')) })
  const imported = await run('import', urlOf(await crashing('EVAL_RO', 3, 2)), '--values', 'text')
  t.match(imported, {
    code: 1,
    stdout: 'Imported 3,000 of 3,000',
    stderr: 'The fleet cannot say whether it has evicted',
  })
  await replicated(nodes.slice(0, 2))
  t.match(await json('import', server.url), { code: 0, identical: 3_000 })
  t.match(await json('export', urlOf(await crashing('SET', 1, 1), 1), '--cache', 'default'), { code: 0, copied: 3_000 })
  t.equal(await back.send('DBSIZE'), ':3000')
})
