import { createServer } from 'node:net'
import { type Test, test } from 'tap'
import { freePorts } from '#support/free-ports.js'
import { type NodeProcess, startProcess } from '#support/node-process.js'
import { until } from '#support/until.js'

/** takenPort opens a port that accepts connections and never says a word. */
async function takenPort(t: Test): Promise<number> {
  const server = createServer(() => {})
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  return (server.address() as { port: number }).port
}

/** The node ends with this exit code and exactly one line that names the code and says what is wrong. */
async function failsWith(t: Test, node: NodeProcess, exitCode: number, line: RegExp): Promise<void> {
  t.equal(await node.ended, exitCode, String(line))
  t.match(node.stderr, line)
  t.equal(node.stderr.trimEnd().split('\n').length, 1, `one line: ${node.stderr}`)
}

test('a wrong variable is one line on stderr and exit code 2', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_PORT: 'seven' } })
  await failsWith(t, node, 2, /^ringhold: RINGHOLD_BAD_CONFIG: RINGHOLD_PORT=seven must be integer .* --help lists/)
  t.equal(node.stdout, '')
})

test('an unknown variable with our prefix is a typo, not a wish', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_SEED: 'a:7101' } })
  await failsWith(t, node, 2, /^ringhold: RINGHOLD_BAD_CONFIG: unknown variable RINGHOLD_SEED\b/)
})

test('variables of a Service that is called like the node are ignored, and named in the log', async (t) => {
  const node = startProcess(t, {
    env: { RINGHOLD_SERVICE_HOST: '10.96.0.7', RINGHOLD_PORT_7001_TCP_ADDR: '10.96.0.7' },
  })
  await node.ready()
  t.match(node.stdout, /"ignored":\["RINGHOLD_SERVICE_HOST","RINGHOLD_PORT_7001_TCP_ADDR"\]/)
})

test('a node starts where the process may do no more than read files and use the network', async (t) => {
  const known = process.allowedNodeEnvironmentFlags
  const permission = known.has('--permission') ? '--permission' : '--experimental-permission'
  const network = known.has('--allow-net') ? ['--allow-net'] : []
  const node = startProcess(t, { flags: [permission, '--allow-fs-read=*', ...network] })
  await node.ready()
  node.child.kill('SIGTERM')
  t.equal(await node.ended, 0)
})

test('a fault in native code ends the process', async (t) => {
  const node = startProcess(t)
  await node.ready()
  node.child.kill('SIGSEGV')
  t.equal(await node.ended, 'SIGSEGV')
})

test('an address that is not of this machine is one line and exit code 2', async (t) => {
  const node = startProcess(t, { env: { RINGHOLD_HOST: '192.0.2.1', RINGHOLD_INSECURE: '1' } })
  await failsWith(t, node, 2, /^ringhold: RINGHOLD_BAD_CONFIG: cannot listen on RINGHOLD_HOST 192\.0\.2\.1/)
})

test('a node that others reach does not start without a secret, and says what to do', async (t) => {
  for (const host of ['0.0.0.0', '192.0.2.1']) {
    const node = startProcess(t, { env: { RINGHOLD_HOST: host } })
    const line =
      /^ringhold: RINGHOLD_BAD_CONFIG: RINGHOLD_HOST=\S+ is reachable from other machines.* RINGHOLD_SECRET .*RINGHOLD_INSECURE=1/
    await failsWith(t, node, 2, line)
  }
})

test('a file of secrets that cannot be used is one line that names it, and exit code 2', async (t) => {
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

test('a port in use is one line that names it, and exit code 1', async (t) => {
  const port = String(await takenPort(t))
  for (const variable of ['RINGHOLD_PORT', 'RINGHOLD_PEER_PORT']) {
    const node = startProcess(t, { env: { [variable]: port } })
    await failsWith(t, node, 1, new RegExp(`^ringhold: RINGHOLD_PORT_IN_USE: ${variable}: port ${port} on 127.0.0.1`))
  }
})

test('a node whose seeds are silent, or lead to nobody, starts the fleet alone and names them', async (t) => {
  const [closed] = await freePorts(1)
  const seeds = [`127.0.0.1:${closed}`, `127.0.0.1:${await takenPort(t)}`]
  const node = startProcess(t, { env: { RINGHOLD_SEEDS: String(seeds), RINGHOLD_JOIN_TIMEOUT_MS: '700' } })
  const { client } = await node.ready()
  await until(() => node.stdout.includes('RINGHOLD_SEEDS_UNREACHABLE'), 'it says that it is alone')
  t.match(node.stdout, `"seeds":["http://${seeds[0]}","http://${seeds[1]}"]`)
  t.equal((await fetch(`${client}/readyz`)).status, 200)
})

test('a second node of the same name is refused and the first one goes on', async (t) => {
  const first = startProcess(t, { env: { RINGHOLD_NAME: 'twin' } })
  const { peer, client } = await first.ready()
  const second = startProcess(t, { env: { RINGHOLD_NAME: 'twin', RINGHOLD_SEEDS: peer } })
  await failsWith(t, second, 1, /^ringhold: RINGHOLD_NAME_TAKEN: /)
  t.equal((await fetch(`${client}/readyz`)).status, 200)
})

test('a node of another fleet is refused', async (t) => {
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

test('a node that is told to stop ends with 0, also while it still joins', async (t) => {
  const alone = startProcess(t)
  await alone.ready()
  alone.signal('SIGTERM')
  t.equal(await alone.ended, 0)
  t.equal(alone.stderr, '')
  const joining = startProcess(t, { env: { RINGHOLD_SEEDS: `127.0.0.1:${await takenPort(t)}` } })
  await until(() => joining.stdout, 'it says something')
  joining.signal('SIGINT')
  t.equal(await joining.ended, 0)
})

test('a node whose log nobody reads any more ends as well when it is told to', async (t) => {
  const node = startProcess(t)
  await node.ready()
  node.child.stdout?.destroy()
  node.child.stderr?.destroy()
  node.signal('SIGTERM')
  t.equal(await node.ended, 0)
})
