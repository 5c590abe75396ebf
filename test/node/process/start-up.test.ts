import { createServer } from 'node:net'
import { freePorts } from '#support/free-ports.ts'
import { type NodeProcess, startProcess } from '#support/node-process.ts'
import { openTokensFile } from '#support/open-tokens.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'

/** Occupies a port with a server that accepts connections but never responds, and returns the port. */
async function takenPort(t: Test): Promise<number> {
  const server = createServer(() => {})
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  return (server.address() as { port: number }).port
}

/** Asserts that the node exits with `exitCode` and prints exactly one line on stderr, matching `line`. */
async function failsWith(t: Test, node: NodeProcess, exitCode: number, line: RegExp): Promise<void> {
  t.equal(await node.ended, exitCode, String(line))
  t.match(node.stderr, line)
  t.equal(node.stderr.trimEnd().split('\n').length, 1, `one line: ${node.stderr}`)
}

test('an invalid variable causes one line on stderr and exit code 2', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_PORT: 'seven' } })
  await failsWith(t, node, 2, /^ringhold: RINGHOLD_BAD_CONFIG: RINGHOLD_PORT=seven must be integer, .* --help lists/)
  t.equal(node.stdout, '')
})

test('a node that starts together with another one under the same peer URL exits with code 2', async (t) => {
  const [shared, ...ports] = await freePorts(3)
  const env = {
    RINGHOLD_PEER_URL: `http://127.0.0.1:${shared}`,
    RINGHOLD_SEEDS: ports.map((port) => `127.0.0.1:${port}`).join(),
    RINGHOLD_JOIN_TIMEOUT_MS: '600000',
  }
  const nodes = ports.map((port, at) =>
    startProcess(t, { env: { ...env, RINGHOLD_NAME: `n${at}`, RINGHOLD_PEER_PORT: String(port) } }),
  )
  const first = await Promise.race(nodes.map((node) => node.ended.then(() => node)))
  await failsWith(t, first, 2, /^ringhold: RINGHOLD_BAD_CONFIG: n\d advertises the same peer URL .* RINGHOLD_PEER_URL/)
})

test('an unknown RINGHOLD_ variable is rejected as a likely typo', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_SEED: 'a:7101' } })
  await failsWith(t, node, 2, /^ringhold: RINGHOLD_BAD_CONFIG: unknown variable RINGHOLD_SEED\b/)
})

test('variables of a Kubernetes Service named ringhold are ignored and logged', async (t) => {
  const node = startProcess(t, {
    env: { RINGHOLD_SERVICE_HOST: '10.96.0.7', RINGHOLD_PORT_7001_TCP_ADDR: '10.96.0.7' },
  })
  await node.ready()
  t.match(node.stdout, /"ignored":\["RINGHOLD_SERVICE_HOST","RINGHOLD_PORT_7001_TCP_ADDR"\]/)
})

test('a node starts under the Node.js permission model with only file reads and network access', async (t) => {
  const known = process.allowedNodeEnvironmentFlags
  const permission = known.has('--permission') ? '--permission' : '--experimental-permission'
  const network = known.has('--allow-net') ? ['--allow-net'] : []
  const node = startProcess(t, { flags: [permission, '--allow-fs-read=*', ...network] })
  await node.ready()
  node.child.kill('SIGTERM')
  t.equal(await node.ended, 0)
})

test('a fault in native code terminates the process', async (t) => {
  const node = startProcess(t)
  await node.ready()
  node.child.kill('SIGSEGV')
  t.equal(await node.ended, 'SIGSEGV')
})

test('a listen address that the machine does not have yet causes one error line and exit code 1', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_HOST: '192.0.2.1', RINGHOLD_INSECURE: '1' } })
  await failsWith(t, node, 1, /^ringhold: RINGHOLD_BAD_CONFIG: cannot listen on RINGHOLD_HOST 192\.0\.2\.1/)
})

test('two ports with the same number cause one error line and exit code 2', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_PORT: '7001', RINGHOLD_RESP_PORT: '7001' } })
  await failsWith(t, node, 2, /^ringhold: RINGHOLD_BAD_CONFIG: RINGHOLD_PORT and RINGHOLD_RESP_PORT are both 7001/)
})

test('a node beyond loopback refuses to start without credentials, and --check says the same', async (t) => {
  const secret = { RINGHOLD_SECRET: 'the-secret-of-this-test' }
  const rows: [env: Record<string, string>, line: RegExp][] = [
    [{ RINGHOLD_HOST: '192.0.2.1' }, /HOST=192\.0\.2\.1 is reachable from other machines, but no secret is set, and/],
    [{ RINGHOLD_HOST: '0.0.0.0', ...secret }, /^ringhold: RINGHOLD_BAD_CONFIG: .* but RINGHOLD_TOKENS is not set/],
  ]
  for (const [env, line] of rows) {
    const [node, check] = [startProcess(t, { env }), startProcess(t, { env, args: ['--check'] })]
    await failsWith(t, node, 2, line)
    t.equal(node.stdout, '', 'it has opened no port')
    t.strictSame([await check.ended, check.stderr], [2, node.stderr])
  }
})

test('--check passes without credentials on loopback, and with them on any address', async (t) => {
  const open = { RINGHOLD_SECRET: 'the-secret-of-this-test', RINGHOLD_TOKENS: openTokensFile }
  for (const env of [{ RINGHOLD_HOST: 'localhost' }, { RINGHOLD_HOST: '0.0.0.0', ...open }])
    t.equal(await startProcess(t, { env, args: ['--check'] }).ended, 0, env.RINGHOLD_HOST)
})

test('an unreadable or empty secret file causes one error line and exit code 2', async (t) => {
  const missing = startProcess(t, { env: { RINGHOLD_SECRET_FILE: '/nowhere/secret' } })
  await failsWith(
    t,
    missing,
    2,
    /^ringhold: RINGHOLD_BAD_CONFIG: RINGHOLD_SECRET_FILE=\/nowhere\/secret cannot be read/,
  )
  const empty = startProcess(t, { env: { RINGHOLD_SECRET_FILE: '/dev/null' } })
  await failsWith(t, empty, 2, /^ringhold: RINGHOLD_BAD_CONFIG: RINGHOLD_SECRET_FILE: no secret found/)
})

test('a port in use causes one error line that names it, and exit code 1', async (t) => {
  const port = String(await takenPort(t))
  for (const variable of ['RINGHOLD_PORT', 'RINGHOLD_PEER_PORT', 'RINGHOLD_RESP_PORT']) {
    const node = startProcess(t, { env: { [variable]: port } })
    await failsWith(t, node, 1, new RegExp(`^ringhold: RINGHOLD_PORT_IN_USE: ${variable}: port ${port} on 127.0.0.1`))
  }
})

test('a node whose seeds are unresponsive or unreachable starts alone and logs them', async (t) => {
  const [closed] = await freePorts(1)
  const seeds = [`127.0.0.1:${closed}`, `127.0.0.1:${await takenPort(t)}`]
  const node = startProcess(t, { env: { RINGHOLD_SEEDS: String(seeds), RINGHOLD_JOIN_TIMEOUT_MS: '700' } })
  const { client } = await node.ready()
  await until(() => node.stdout.includes('RINGHOLD_SEEDS_UNREACHABLE'), 'the node logs that its seeds are unreachable')
  t.match(node.stdout, `"seeds":["http://${seeds[0]}","http://${seeds[1]}"]`)
  t.equal((await fetch(`${client}/readyz`)).status, 200)
})

test('a second node with the same name is rejected, and the first keeps running', async (t) => {
  const first = startProcess(t, { env: { RINGHOLD_NAME: 'twin' } })
  const { peer, client } = await first.ready()
  const second = startProcess(t, { env: { RINGHOLD_NAME: 'twin', RINGHOLD_SEEDS: peer } })
  await failsWith(t, second, 1, /^ringhold: RINGHOLD_NAME_TAKEN: /)
  t.equal((await fetch(`${client}/readyz`)).status, 200)
})

test('a node with another fleet name is rejected', async (t) => {
  const { peer } = await startProcess(t, { env: { RINGHOLD_NAME: 'a' } }).ready()
  const other = startProcess(t, { env: { RINGHOLD_NAME: 'b', RINGHOLD_FLEET: 'other', RINGHOLD_SEEDS: peer } })
  await failsWith(t, other, 1, /^ringhold: RINGHOLD_WRONG_FLEET: /)
})

test('--help lists the variables on stdout and starts nothing', async (t) => {
  const node = startProcess(t, { args: ['--help'] })
  t.equal(await node.ended, 0)
  t.match(node.stdout, /RINGHOLD_JOIN_TIMEOUT_MS .*default: 15000/)
  t.equal(node.stderr, '')
})

test('a node exits with code 0 on a shutdown signal, even while it is still joining', async (t) => {
  const alone = startProcess(t)
  await alone.ready()
  alone.signal('SIGTERM')
  t.equal(await alone.ended, 0)
  t.equal(alone.stderr, '')
  const joining = startProcess(t, { env: { RINGHOLD_SEEDS: `127.0.0.1:${await takenPort(t)}` } })
  await until(() => joining.stdout, 'the node logs its first line')
  joining.signal('SIGINT')
  t.equal(await joining.ended, 0)
})

test('a node still shuts down when its stdout and stderr are closed', async (t) => {
  const node = startProcess(t)
  await node.ready()
  node.child.stdout?.destroy()
  node.child.stderr?.destroy()
  node.signal('SIGTERM')
  t.equal(await node.ended, 0)
})
