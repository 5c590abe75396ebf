/** Packs a release, and follows the systemd guide of docs/production.md with it in a temporary folder. */
import { execFile } from 'node:child_process'
import { appendFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import { freePorts } from '#support/free-ports.ts'
import { startProcess } from '#support/node-process.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { checkLocked, installerEnv, writeNpmProject } from '../lockfiles/install.ts'
import { dryStart, settingOf, variablesIn } from '../node/config/systemd-unit.ts'
import { stubPrograms } from '../release/stub-programs.ts'

const root = resolve(import.meta.dirname, '../..')
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
const guide = readFileSync(join(root, 'docs/production.md'), 'utf8')

/** Runs shell commands until one fails, and returns their stdout. */
async function run(commands: string, cwd: string): Promise<string> {
  return (await promisify(execFile)('bash', ['-ec', commands], { cwd, env: installerEnv })).stdout
}

/** Returns the guide's code block that contains a text, with its system paths moved below `prefix`. */
function blockWith(text: string, prefix: string): string {
  const block = [...guide.matchAll(/^```\w+\n(.*?)^```/gms)].find(([, code]) => code?.includes(text))?.[1]
  if (block === undefined) throw new Error(`docs/production.md has no code block with "${text}"`)
  return block.replace(/\/(opt|etc)\/ringhold|\/usr\/local\/bin/g, `${prefix}$&`).replaceAll('sudo ', '')
}

test('a release', { timeout: 10 * patienceMs }, async (t) => {
  const prefix = mkdtempSync(join(tmpdir(), 'ringhold-release-'))
  t.teardown(() => rmSync(prefix, { recursive: true, force: true }))
  for (const folder of ['usr/local/bin', 'etc/ringhold']) mkdirSync(join(prefix, folder), { recursive: true })
  const release = join(prefix, `ringhold-${version}`)
  const { PATH, calls } = stubPrograms(t, { docker: 'exit 1', podman: '[ $1 = info ]' })
  const pack = (folder: string) =>
    run(`PATH='${PATH}' npm --prefix '${root}' run --silent release -- ${folder}`, prefix)
  const install = blockWith('sha256sum', prefix)
  const program = prefix + dryStart('2').program
  const printed = await pack(basename(release))

  await t.test(
    'has the three packages, the chart, the unit and their checksums, even if the image cannot be built',
    async (t) => {
      const tarballs = ['sdk', 'cache-node', 'cli'].map((name) => `ringhold-${name}-${version}.tgz`)
      t.equal(printed, `${release}\n`)
      t.strictSame(readdirSync(release).sort(), ['SHA256SUMS', 'chart', 'ringhold@.service', ...tarballs].sort())
      t.match(calls(), ['docker info', 'podman info', `podman build --tag=ringhold-node:${version}`])
      const files = [...tarballs, `chart/ringhold-${version}.tgz`, 'ringhold@.service']
      t.equal(await run('sha256sum --check SHA256SUMS', release), files.map((file) => `${file}: OK\n`).join(''))
    },
  )

  await t.test('is not packed into a folder that has other files', async (t) => {
    await t.rejects(pack('usr'), { code: 1, stderr: /contains "local", which is not in this release/ })
    t.strictSame(readdirSync(join(prefix, 'usr')), ['local'])
  })

  await t.test('is not installed if a package is damaged', async (t) => {
    const damaged = join(prefix, 'damaged')
    cpSync(release, damaged, { recursive: true })
    appendFileSync(join(damaged, `ringhold-cli-${version}.tgz`), '\0')
    await t.rejects(run(install, damaged), { code: 1, stdout: /ringhold-cli.*FAILED/ })
    t.notOk(existsSync(join(prefix, 'opt')))
  })

  await t.test('runs as the unit describes, with TLS and access tokens for Redis clients and the CLI', async (t) => {
    // The guide's `npm install` finds the lockfile in its target folder.
    writeNpmProject('installed', prefix)
    const locked = `npm() { mkdir -p "$target" && cp '${prefix}'/package*.json "$target" && command npm "$@"; }`
    await run(`umask 077\n${locked}\n${install}`, release)
    checkLocked('installed', join(prefix, 'opt/ringhold', basename(release)))
    t.equal(
      await run('find opt/ringhold ! -perm -o=r -print -quit', prefix),
      '',
      "the service's user can read every file",
    )
    rmSync(release, { recursive: true })
    const path = `PATH=${prefix}/usr/local/bin:$PATH`
    const tokens = await run(`${path}\n${blockWith('ringhold certs', prefix)}`, prefix)
    // The test has no user `ringhold`, so the files stay its own.
    await run(blockWith('useradd', prefix).replace(/^useradd.*| -g ringhold/gm, ''), prefix)
    const [application, operator] = tokens.match(/rh_\S+/g) ?? []
    const printedEnv = dryStart('2', variablesIn(blockWith('RINGHOLD_SEEDS=', prefix))).env
    t.has(printedEnv, { RINGHOLD_PORT: '7002', RINGHOLD_PEER_PORT: '7102', RINGHOLD_RESP_PORT: '7202' })

    const anyPorts = { RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '0', RINGHOLD_RESP_PORT: '0' }
    const alone = { RINGHOLD_HOST: '127.0.0.1', RINGHOLD_SEEDS: '', RINGHOLD_MEMORY: '64MiB', RINGHOLD_COPIES: '1' }
    const node = startProcess(t, { program, env: { ...printedEnv, ...anyPorts, ...alone } })
    const { client } = await node.ready()

    const ca = join(prefix, 'tls/ca.pem')
    const redis = connect({ host: '127.0.0.1', port: await node.respPort(), ca: readFileSync(ca) })
    redis.write(`PING\r\nAUTH ${application}\r\nPING\r\nQUIT\r\n`)
    t.match(await text(redis), /^-NOAUTH.*\r\n\+OK\r\n\+PONG\r\n/)
    const cli = `${path} RINGHOLD_NODES=${client} RINGHOLD_TLS_CA=${ca} RINGHOLD_TOKEN=${operator} ringhold`
    const members = await until(() => run(`${cli} members`, prefix), 'the CLI works')
    t.match(members, 'cache-a-2')
    t.equal(await node.end('SIGTERM'), 0)
  })

  await t.test('counts as started once the node is ready, also with mutual TLS and access tokens', async (t) => {
    const [port, absentSeed] = await freePorts(2)
    const env = {
      RINGHOLD_PEER_PORT: String(port),
      // The node answers 503 while it looks for this seed.
      RINGHOLD_SEEDS: `127.0.0.1:${absentSeed}`,
      RINGHOLD_JOIN_TIMEOUT_MS: '1000',
      RINGHOLD_SECRET_FILE: join(prefix, 'etc/ringhold/secret'),
      RINGHOLD_TOKENS: join(prefix, 'tokens'),
      RINGHOLD_TLS_CERT: join(prefix, 'tls/node.pem'),
      RINGHOLD_TLS_KEY: join(prefix, 'tls/node-key.pem'),
      RINGHOLD_TLS_CA: join(prefix, 'tls/ca.pem'),
      RINGHOLD_TLS_MUTUAL: '1',
    }
    const [, flag, probe] = settingOf('ExecStartPost', '2')
    const start = (more = {}) => {
      const { child } = startProcess(t, { program, env: { ...env, ...more } })
      return run(`MAINPID=${child.pid} RINGHOLD_PEER_PORT=${port} node ${flag} "${probe}"`, prefix)
    }
    await t.rejects(start({ RINGHOLD_MEMORY: 'much' }), { code: 1, stderr: /^$/ }, 'the start fails if the node exits')
    await start()
    t.equal((await fetch(`http://127.0.0.1:${port}/readyz`)).status, 200)
  })
})
