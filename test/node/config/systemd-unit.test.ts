import { execFileSync, spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { readFileSync } from 'node:fs'
import { runInNewContext } from 'node:vm'
import { configOf } from '#node/config/config.js'
import { test } from '#tap'
import { dryStart, settingOf, unitFile } from './systemd-unit.ts'

/** Returns the port on which `ExecStartPost` waits for the node. */
function probedPort(instance: string, env: Record<string, string> = {}): number {
  let probed = 0
  const get = ({ port }: { port: number | string }) => {
    probed = Number(port)
    return new EventEmitter()
  }
  runInNewContext(settingOf('ExecStartPost', instance).at(-1) ?? '', {
    setInterval: (probe: () => void) => probe(),
    process: { env },
    fs: { existsSync: () => true },
    http: { get },
  })
  return probed
}

test('the instances 1 to 9 get their names, zones and ports from their number', async (t) => {
  for (const digit of '123456789')
    t.strictSame(dryStart(digit).env, {
      RINGHOLD_NAME: `cache-a-${digit}`,
      RINGHOLD_ZONE: 'cache-a',
      RINGHOLD_PORT: `700${digit}`,
      RINGHOLD_PEER_PORT: `710${digit}`,
      RINGHOLD_RESP_PORT: `720${digit}`,
    })
})

test('each instance up to 99 has its own ports, and its start waits for its own node', async (t) => {
  for (const [instance, port, peerPort, respPort] of [
    ['1', 7001, 7101, 7201],
    ['10', 7010, 7110, 7210],
    ['99', 7099, 7199, 7299],
  ] as const) {
    t.has(configOf(dryStart(instance).env), { name: `cache-a-${instance}`, port, peerPort, respPort })
    t.equal(probedPort(instance), peerPort)
  }
})

test('any other instance name fails with a reason, and is not restarted', async (t) => {
  for (const instance of ['0', '100', '010', '08', '-1', '1.5', 'main']) {
    const { status, stderr } = dryStart(instance)
    t.strictSame([String(status)], settingOf('RestartPreventExitStatus', instance))
    t.match(stderr, `The instance name ${instance} is invalid`)
  }
})

test('the environment file can choose the ports, and turn the Redis port off', async (t) => {
  const file = { RINGHOLD_PORT: '8001', RINGHOLD_PEER_PORT: '8101', RINGHOLD_RESP_PORT: '' }
  const { port, peerPort, respPort } = configOf(dryStart('1', file).env)
  t.strictSame([port, peerPort, respPort, probedPort('1', file)], [8001, 8101, undefined, 8101])
})

test("an empty client port or peer port means the instance's own", async (t) => {
  const file = { RINGHOLD_PORT: '', RINGHOLD_PEER_PORT: '' }
  const { port, peerPort } = configOf(dryStart('41', file).env)
  t.strictSame([port, peerPort, probedPort('41', file)], [7041, 7141, 7141])
})

test('a reload sends SIGHUP to the main process', async (t) => {
  const main = spawn('sleep', ['600'])
  t.teardown(() => main.kill())
  const [shell = '', ...words] = settingOf('ExecReload', '1')
  execFileSync(shell, words, { env: { MAINPID: String(main.pid) } })
  t.strictSame(await once(main, 'exit'), [null, 'SIGHUP'])
})

test('the unit has the settings that the manual quotes for other supervisors', async (t) => {
  const guide = readFileSync(new URL('../../../docs/production.md', import.meta.url), 'utf8')
  const quoted = guide.match(/^[A-Z][a-z]\w+=.*/gm) ?? []
  t.ok(quoted.length > 0)
  for (const line of quoted) t.ok(readFileSync(unitFile, 'utf8').includes(`\n${line}\n`), line)
})
