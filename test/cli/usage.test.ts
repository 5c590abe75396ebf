import { createServer } from 'node:net'
import { test } from '#tap'
import { sharedFleet } from '../integration/in-process-fleet.ts'
import { called, fleetPorts, type Ran, ringhold, stateFolder } from './ringhold.ts'

test('an invalid command line gives exit code 2 and a one-line error', async (t) => {
  const rows: [words: string[], message: RegExp][] = [
    [['membrs'], /unknown command 'membrs' \(Did you mean members\?\)/],
    [['stats', '--jso'], /unknown option '--jso' \(Did you mean --json\?\)/],
    [['get'], /missing required argument 'key'/],
    [['get', 'a', 'b'], /too many arguments/],
    [['stats', 'redis://default:secret@a:7201'], /Expected 0 arguments but got 1\. Run "ringhold --help"/],
    [['set', 'a', 'two', 'secret\nlines'], /Expected 2 arguments but got 3\. Run "ringhold --help"/],
    [['fill', 'many'], /integer from 1/],
    [['fill', '0'], /integer from 1/],
    [['up', '--nodes', '101'], /integer from 1 to 100/],
    [['kill', '2', '--signal', 'SIGNONE'], /one of SIGKILL/],
    [['get', ''], /RINGHOLD_BAD_KEY: the key is empty/],
    [['get', 'a', '--cache', 'No'], /RINGHOLD_BAD_CACHE/],
    [['set', 'a', 'b', '--ttl-ms', '0'], /RINGHOLD_BAD_TTL/],
    [['set', 'a', 'b', '--ttl-ms', 'soon'], /RINGHOLD_BAD_TTL/],
    [['fill', '1', '--ttl-ms', '-1'], /RINGHOLD_BAD_TTL/],
    [['set', 'a', 'b', '--ttl', '60'], /'60' is invalid. Expected a duration with a unit, such as 500ms, 60s/],
    [['touch', 'a', '--ttl', '0s'], /Expected a duration from 1ms to/],
    [['top', '--every', '1ms'], /Expected a duration from 100ms to 1h/],
    [['--nodes', '101', 'up'], /integer from 1 to 100/],
    [['add', '--nodes', '3'], /only "up" takes a number of nodes/],
    [['members', '--nodes', 'ftp://a'], /--nodes contains "ftp:\/\/a"/],
    [['members', '--seeds', 'ftp://a'], /RINGHOLD_BAD_OPTION: --seeds contains "ftp:\/\/a"/],
    [['up', '--port', '7001', '--peer-port', '7003'], /RINGHOLD_BAD_OPTION.*overlap/],
  ]
  const env = { RINGHOLD_STATE_DIR: stateFolder(t) }
  const ran = await Promise.all(rows.map(([words]) => called(words, env)))
  for (const [at, [words, message]] of rows.entries()) {
    const { code, stdout, stderr } = ran[at] as Ran
    t.match({ code, stdout, stderr }, { code: 2, stdout: '', stderr: message }, words.join(' '))
    t.match(stderr, /^ringhold: RINGHOLD_\w+: [^\n]+\n$/, 'one line')
  }
})

test('an error that repeats an argument masks its credentials', async (t) => {
  const [node] = await sharedFleet(1)
  const env = { RINGHOLD_NODES: node?.clientUrl, RINGHOLD_STATE_DIR: stateFolder(t) }
  const rows: [value: string, shown: string][] = [
    ['redis://ada:secret@host:1/2', 'redis://***@host:1/2'],
    ['redis://:"a\\"secret\'@host', 'redis://***@host'],
    [`redis://:${'secret'.repeat(20)}@host`, 'redis://***@host'],
    ['redis://host?password=secret', 'redis://host?***'],
    [`rh_${'Secret'.repeat(7)}`, '***'],
    ['redis://host:1/2', 'redis://host:1/2'],
  ]
  for (const [value, shown] of rows)
    for (const words of [['get', 'a', '--cache', value], ['count', `--cache=${value}`], ['restore', value], [value]]) {
      const { stderr } = await called(words, env)
      t.notMatch(stderr, /secret/i, words.join(' '))
      t.match(stderr, shown)
    }
})

test('the help leads with examples and lists the exit codes; without a command it goes to stderr', async (t) => {
  const help = await ringhold(['--help'])
  t.match(help, {
    code: 0,
    stdout: /^Examples:\n {2}ringhold up\n[\s\S]*Exit codes:\n[\s\S]*4 {2}the fleet is degraded/,
    stderr: '',
  })
  const ofCommand = await called(['kill', '-h'], {})
  t.match(ofCommand, { code: 0, stdout: /^Examples:\n {2}ringhold kill[\s\S]*--json/ })
  t.match(await called([], {}), { code: 2, stdout: '', stderr: /^Examples:/ })
  t.match(await ringhold(['--version']), { code: 0, stdout: /^\d+\.\d+\.\d+\n$/ })
})

test('every command prints its help', async (t) => {
  const { stdout } = await called(['--help'], {})
  const listed = stdout.slice(stdout.indexOf('Usage:'), stdout.indexOf('Exit codes:'))
  const commands = [...listed.matchAll(/^ {2}([a-z][a-z-]*)/gm)].map((match) => match[1] as string)
  t.ok(commands.includes('incr'), 'the commands were found')
  for (const command of commands.filter((name) => name !== 'help')) {
    t.match(
      await called([command, '--help'], {}),
      { code: 0, stdout: new RegExp(`Usage: ringhold ${command}`) },
      command,
    )
  }
})

test('commands report an error when no fleet is running', async (t) => {
  const { port } = await fleetPorts()
  const env = { RINGHOLD_STATE_DIR: stateFolder(t), RINGHOLD_NODES: `127.0.0.1:${port}` }
  const ran = await Promise.all([
    ...['members', 'stats', 'ring'].map((command) => called([command], env)),
    called(['fill', '10', '--timeout-ms', '500'], env),
    called(['get', 'a', '--timeout-ms', '500'], env),
  ])
  for (const { code, stdout, stderr } of ran) {
    t.match({ code, stdout, stderr }, { code: 1, stdout: '', stderr: /^ringhold: RINGHOLD_NO_NODES: [^\n]+\n$/ })
  }
  for (const words of [['kill', '2'], ['start', '2'], ['stop', '2'], ['add']]) {
    t.match(await called(words, env), {
      code: 1,
      stderr: /^ringhold: RINGHOLD_NO_LOCAL_FLEET: [^\n]+npx @ringhold\/cli up/,
    })
  }
})

test('up reports a port conflict before it starts any node', async (t) => {
  const { port, peerPort } = await fleetPorts()
  const blocker = createServer()
  await new Promise<void>((resolve) => blocker.listen(peerPort + 2, '127.0.0.1', resolve))
  t.teardown(() => blocker.close())
  const env = { RINGHOLD_STATE_DIR: stateFolder(t) }
  const { code, stdout, stderr } = await called(['up', '--port', `${port}`, '--peer-port', `${peerPort}`], env)
  t.match({ code, stdout }, { code: 1, stdout: '' })
  t.match(stderr, new RegExp(`^ringhold: RINGHOLD_PORT_IN_USE: port ${peerPort + 2} .*peer port of node-3.*\\n$`))
})

test("up fails with the node's own error message if a node cannot start", async (t) => {
  const { port, peerPort } = await fleetPorts()
  const env = { RINGHOLD_STATE_DIR: stateFolder(t) }
  const words = ['up', '--nodes', '2', '--port', `${port}`, '--peer-port', `${peerPort}`, '--memory', 'lots']
  const { code, stderr } = await ringhold(words, { env })
  t.equal(code, 1)
  t.match(
    stderr,
    /\nringhold: RINGHOLD_NODE_FAILED: node-\d .*\.log ends with.*RINGHOLD_BAD_CONFIG: RINGHOLD_MEMORY=lots/,
  )
})

test("redis-cli's -h HOST shows the help, with a warning that names --seeds", async (t) => {
  for (const line of ['-h 127.0.0.1 -p 7001 ping', 'ping -h localhost'])
    t.match(await called(line.split(' '), {}), { code: 0, stdout: /^Examples:/, stderr: /^warning: -h .*--seeds/ })
  for (const line of ['-h', '-h ping', 'ping -h --json']) t.equal((await called(line.split(' '), {})).stderr, '', line)
})
