/** Tests setting a version and publishing it, in a copy of the checkout. packages/release.long.ts tests packing. */
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Test, test } from '#tap'
import { stubPrograms } from './stub-programs.ts'

const root = resolve(import.meta.dirname, '../..')
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
const versionPattern = version.replaceAll('.', '\\.')
const addresses = {
  RELEASE_REPOSITORY: 'https://git.example/team/ringhold',
  RELEASE_NPM_REGISTRY: 'https://npm.example/',
  RELEASE_OCI_REGISTRY: 'registry.example/team',
}
const emptyRegistries = {
  docker: '[ "$2" != imagetools ]',
  helm: '[ "$1" != show ]',
  npm: `[ "$1" != view ] || { echo '{"error":{"code":"E404"}}'; exit 1; }`,
}

/** Returns a script for an npm that answers one `npm view`, and otherwise has an empty registry. */
function npmWith(specAndField: string, answer: unknown): string {
  return `[ "$2 $3" != '${specAndField}' ] || { echo '${JSON.stringify(answer)}'; exit; }\n${emptyRegistries.npm}`
}

function temporaryFolder(t: Test): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'ringhold-scripts-')))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

function run(cwd: string, [script, ...args]: readonly string[], env: NodeJS.ProcessEnv = {}) {
  return spawnSync(process.execPath, [`scripts/release/${script}.js`, ...args], { cwd, env, encoding: 'utf8' })
}

test('one command sets the version everywhere, and leaves other packages and the history alone', async (t) => {
  const copy = temporaryFolder(t)
  const files = execFileSync('git', ['grep', '-lF', version], { cwd: root, encoding: 'utf8' }).trim().split('\n')
  for (const path of [...files, 'CHANGELOG.md', 'scripts/release'])
    cpSync(join(root, path), join(copy, path), { recursive: true })
  const read = (file: string, folder = copy): string => readFileSync(join(folder, file), 'utf8')
  const next = '98.7.6-rc.1'

  for (const bad of ['1.2', '01.2.3', '1.2.3+build'])
    t.match(run(copy, ['version', bad]), { status: 1, stderr: 'is not a version' }, bad)
  t.match(run(copy, ['version', '--check', `v${next}`]), { status: 1, stderr: /is not 98.* sdk\/package.json/ })
  t.match(run(copy, ['version', next]), { status: 0, stdout: 'Add "## 98.7.6"' })
  const stale = new RegExp(`(ringhold\\S*|ringhold/\\S+ "|[vV]ersion"?: "?|[tT]ag: |--version )${versionPattern}`)
  t.strictSame(
    files.filter((file) => !/lock(\.json)?$|^test\/|^CHANGELOG/.test(file) && stale.test(read(file))),
    [],
  )
  const { packages } = JSON.parse(read('package-lock.json'))
  t.match(packages.cli, { version: next, dependencies: { '@ringhold/sdk': next } })
  const changed = Object.keys(packages).filter((path) => JSON.stringify(packages[path]).includes(next))
  t.strictSame(changed, ['', 'bench/peers', 'cli', 'sdk', 'services/cache-node'])
  t.equal(read('CHANGELOG.md'), read('CHANGELOG.md', root))

  t.match(run(copy, ['version', '--check', `v${next}`]), { status: 1, stderr: 'the changelog lacks' })
  appendFileSync(join(copy, 'CHANGELOG.md'), '## 98.7.6\n')
  t.equal(run(copy, ['version', '--check', `v${next}`]).status, 0)
  run(copy, ['version', version])
  t.strictSame(
    files.filter((file) => file !== 'CHANGELOG.md' && read(file) !== read(file, root)),
    [],
    'the way back',
  )
})

test('publishing', async (t) => {
  const folder = temporaryFolder(t)
  const files = ['ringhold-sdk', 'ringhold-cache-node', 'ringhold-cli', 'chart/ringhold'].map(
    (name) => `${name}-${version}.tgz`,
  )
  files.push('ringhold@.service')
  const [sdk = '', node, cli, chart] = files.map((file) => join(folder, file))
  mkdirSync(join(folder, 'chart'))
  const { buildId } = await import(pathToFileURL(join(root, 'scripts/release/source.js')).href)
  const hashOf = (kind: string, file: string) => createHash(kind).update(readFileSync(resolve(folder, file)))
  const pack = (ringholdBuild: string) => {
    for (const name of ['package', 'ringhold']) mkdirSync(join(folder, name), { recursive: true })
    writeFileSync(join(folder, 'package/package.json'), JSON.stringify({ ringholdBuild }))
    writeFileSync(join(folder, 'ringhold/values.yaml'), '  repository: registry.example/team/ringhold-node')
    for (const file of files) execFileSync('tar', ['-czf', file, 'package', 'ringhold'], { cwd: folder })
    writeFileSync(
      join(folder, 'SHA256SUMS'),
      files.map((file) => `${hashOf('sha256', file).digest('hex')}  ${file}\n`).join(''),
    )
  }
  pack(buildId())
  const publish = (scripts = {}, variables = {}, flags: readonly string[] = []) => {
    const { PATH, calls } = stubPrograms(t, { ...emptyRegistries, ...scripts })
    const { status, stderr } = run(root, ['publish', folder, ...flags], {
      // Git must have the same settings as in this process.
      ...process.env,
      PATH,
      HELM: 'helm',
      ...addresses,
      ...variables,
    })
    const changes = calls().filter((call) => /^npm publish |[- ]push /.test(call))
    return { status, stderr, changes, count: changes.length }
  }

  await t.test('pushes the image, the chart and the packages to the addresses in the environment', async (t) => {
    const tag = version.includes('-') ? 'next' : 'latest'
    const upload = (file?: string) => `npm publish ${file} --tag=${tag} --registry=https://npm.example/ `
    const changes = [
      upload(sdk),
      `linux/amd64,linux/arm64 --provenance=mode=max --push --tag=registry.example/team/ringhold-node:${version}`,
      new RegExp(`^helm push ${chart} oci://registry.example/team$`),
      upload(node),
      upload(cli),
    ]
    t.match(publish(), { status: 0, count: 5, changes })
  })

  await t.test('stops at a failure, and later publishes only the parts that are missing', async (t) => {
    t.match(publish({ docker: 'exit 1' }), { status: 1, count: 0 })
    t.match(publish({ helm: 'exit 1' }), { status: 1, count: 3, stderr: 'wait ten minutes' })
    const integrity = `sha512-${hashOf('sha512', sdk).digest('base64')}`
    for (const answer of [integrity, [integrity]]) {
      const npm = npmWith(`@ringhold/sdk@${version} dist.integrity`, answer)
      t.match(publish({ npm, docker: '' }), { status: 0, count: 3, changes: [/^helm/, node, cli] })
    }
  })

  await t.test('pushes nothing beside another build, or one that npm does not show', async (t) => {
    const npm = npmWith(`@ringhold/cli@${version} dist.integrity`, 'sha512-other')
    t.match(publish({ npm }), { status: 1, count: 0, stderr: 'the next patch version' })
    t.match(publish({ npm: 'exit 1' }), { status: 1, count: 0, stderr: '`npm view @ringhold/sdk' })
    t.match(publish({ docker: '' }), { status: 1, count: 0, stderr: 'wait ten minutes' })
    const scanning = `${emptyRegistries.npm}\nexit 1`
    t.match(publish({ npm: scanning }), { status: 1, count: 1, changes: [sdk], stderr: 'wait ten minutes' })
  })

  await t.test('never moves the tag `latest` backwards', async (t) => {
    const [major, minor] = version.split('.')
    const tagBeside = (latest: string) =>
      /--tag=(\S+)/.exec(publish({ npm: npmWith('@ringhold/sdk dist-tags.latest', latest) }).changes.join())?.[1]
    const tags = version.includes('-') ? ['next', 'next'] : [`release-${major}.${minor}`, 'latest']
    t.strictSame([`${major}.100.0`, '0.0.9'].map(tagBeside), tags)
  })

  await t.test('changes nothing in a dry run, even if npm has taken the flag', async (t) => {
    const dry = { status: 0, count: 3, changes: Array(3).fill(/^npm publish .* --dry-run /) }
    t.match(publish({}, {}, ['--dry-run']), dry)
    t.match(publish({}, { npm_config_dry_run: 'true' }), dry)
  })

  await t.test('does not begin without an address, or with an outdated or damaged release', async (t) => {
    for (const name of Object.keys(addresses))
      t.match(publish({}, { [name]: '' }), { status: 1, count: 0, stderr: `${name} is not set` })
    t.match(publish({}, { RELEASE_OCI_REGISTRY: 'team' }), { status: 1, count: 0, stderr: 'is malformed' })
    t.match(publish({}, { RELEASE_OCI_REGISTRY: 'other.example' }), { status: 1, count: 0, stderr: 'the chart uses' })
    pack('another build')
    t.match(publish(), { status: 1, count: 0, stderr: 'the checkout has changed' })
    appendFileSync(sdk, '\0')
    t.match(publish(), { status: 1, count: 0, stderr: 'is incomplete or damaged' })
    rmSync(sdk)
    t.match(publish(), { status: 1, count: 0, stderr: 'is incomplete or damaged' })
  })
})
