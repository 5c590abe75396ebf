/** Tests which steps `.ci/run` runs, and what it records of them. */
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parse } from 'yaml'
import { testedNodeVersions } from '#node/runtime/tuning/v8-flags.js'
import { type Test, test } from '#tap'
import { stepOf, testFilesIn } from './plan.ts'
import { schedule } from './schedule.ts'

const root = resolve(import.meta.dirname, '../..')
const read = (path: string) => readFileSync(join(root, path), 'utf8')
const ci = (...words: string[]) => spawnSync('bash', ['.ci/run', ...words], { cwd: root, encoding: 'utf8' })
const stepsOf = (...list: string[]): string[] => ci('steps', ...list).stdout.match(/\S+/g) ?? []

/** Returns a repository with `.ci/run`, in which each program prints its call, and fails if `FAILS` is part of it. */
function checkout(t: Test) {
  const stub = `#!/bin/sh
    [ "$1 $2" = 'get nodes' ] && exec echo "$HOSTS"
    echo "called: $* SEED=$SEED"
    [ "$1" = ci ] || [ "$1" = run ] || eval "$DURING"
    case "$*" in *"$FAILS"*) exit 1 ;; esac`
  const programs = ['node', 'npm', 'curl', 'openssl', 'kubectl']
  const folder = t.testdir({
    '.ci': { run: read('.ci/run') },
    '.gitignore': read('.gitignore'),
    'package.json': JSON.stringify({ version: '1.2.3-rc.1' }, null, 2),
    bin: Object.fromEntries(programs.map((name) => [name, stub])),
  })
  for (const name of programs) chmodSync(join(folder, 'bin', name), 0o755)
  const env = { PATH: `${folder}/bin:${process.env.PATH}`, FAILS: 'no call' }
  const git = (...words: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...words], { cwd: folder, env })
  const commit = () => git('commit', '--quiet', '--allow-empty', '--message', 'test')
  git('init', '--quiet', '--initial-branch', 'main')
  git('add', '.')
  commit()
  const run = (line: string, variables = {}) => {
    const options = { cwd: folder, env: { ...env, ...variables }, encoding: 'utf8' } as const
    const result = spawnSync('bash', ['.ci/run', ...line.split(' ')], options)
    return { ...result, steps: result.stdout.match(/(?<=^ci: )(?!build|failures)[a-z-]+$/gm) ?? [] }
  }
  const recorded = () => {
    const file = join(folder, '.ci/results', `${git('rev-parse', 'HEAD')}`.trim())
    return existsSync(file) ? readFileSync(file, 'utf8').replace(/ in \d+ s\n/g, ';') : ''
  }
  return { folder, commit, run, recorded }
}

test('the gate or a further step runs every test file, and the docs describe each step in its list', async (t) => {
  const steps = ['test', 'lint', 'gate', ...stepsOf()]
  const files = testFilesIn(readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }))
  t.strictSame(
    files.filter((file) => !steps.includes(stepOf(file, schedule)?.split('/')[0] ?? '')),
    [],
    'add these to a step in test/suite/schedule.ts, and a new step to .ci/run',
  )
  t.strictSame(stepsOf(), [...stepsOf('release'), ...stepsOf('weekly')])
  for (const list of ['release', 'weekly']) {
    const table = new RegExp(`^\\| ${list} step \\|.*?\\n\\n`, 'ms').exec(read('docs/internals/testing.md'))?.[0] ?? ''
    const described = table.split('\n').flatMap((row) => row.split('|')[1]?.match(/(?<=`)[\w-]+(?=`)/g) ?? [])
    t.strictSame(described, stepsOf(list))
  }
})

test('the hosted workflows run the release steps for a tag, and all steps every week', async (t) => {
  const jobsOf = (name: string) => parse(read(`.github/workflows/${name}.yml`)).jobs
  const uses = './.github/workflows/steps.yml'
  t.match(jobsOf('steps').plan.steps.at(-1), { run: /^\.ci\/run steps "\$LIST" \|/, env: { LIST: /inputs\.list/ } })
  t.match(jobsOf('release'), { 'release-run': { uses, with: { list: 'release' } } })
  t.strictSame(jobsOf('release').publish.needs, ['gate', 'release-run'])
  t.strictSame(jobsOf('weekly').steps, { uses })
  t.strictSame(stepsOf(''), stepsOf())
})

test('no change or tag depends on a scheduled workflow, which GitHub disables in a quiet repository', async (t) => {
  const triggers = readdirSync(join(root, '.github/workflows')).map((name) =>
    Object.keys(parse(read(`.github/workflows/${name}`)).on),
  )
  t.strictSame(
    triggers.filter((names) => names.includes('schedule')),
    [['schedule', 'workflow_dispatch']],
  )
})

test('an unknown step is refused before any step runs', async (t) => {
  t.match(ci('lint'), { status: 2, stdout: /^$/, stderr: /the argument "lint" is unknown/ })
  t.match(ci('--help'), { status: 0, stdout: /\.ci\/run release --resume/ })
  t.match(ci('shard', '4/3'), { status: 2, stdout: /^$/, stderr: /there is no shard "4\/3"/ })
  t.match(ci('steps', 'daily'), { status: 2, stdout: /^$/, stderr: /there is no list "daily"/ })
  t.match(ci('release', 'k6', 'sock'), { status: 2, stdout: /^$/, stderr: /there is no step "sock"; use packages / })
})

test('--resume repeats the steps whose latest run on this commit has not passed', async (t) => {
  const { run, recorded, commit } = checkout(t)
  t.match(run('release next limits', { FAILS: 'limits' }), { status: 1, steps: ['next', 'limits'] })
  t.equal(recorded(), 'next passed;limits failed;')
  const resumed = () => run('release --resume next limits backup').steps
  t.strictSame(resumed(), ['limits', 'backup'])
  t.match(run('release --resume next limits backup'), { status: 0, stdout: /^(ci: already done: .*\n){3}$/ })
  run('weekly next', { FAILS: 'next' })
  t.strictSame(resumed(), ['next'])
  commit()
  t.strictSame(resumed(), ['next', 'limits', 'backup'])
})

test('a skipped step is not recorded as passed', async (t) => {
  const { run, recorded } = checkout(t)
  t.match(run('weekly audit'), { status: 0 })
  t.equal(recorded(), 'audit skipped;')
})

test('the step `kubernetes` cuts the power last, and names the tests that its cluster cannot run', async (t) => {
  const { run } = checkout(t)
  const outcome = (variables: object) => {
    const { stdout, status } = run('weekly kubernetes', variables)
    const [beforeSummary = ''] = stdout.split('ci: the steps')
    return [status, beforeSummary.match(/(?<=--step )\S+/g), /^ {2}(.*), because/m.exec(stdout)?.[1]]
  }
  const parts = Object.keys(schedule.steps).filter((step) => step.startsWith('kubernetes'))
  t.strictSame(outcome({ HOSTS: 'xxxx', POWER_CUT: 'cut' }), [0, parts, undefined])
  t.strictSame(outcome({ HOSTS: 'xxxx', FAILS: 'hosts' }), [1, parts.slice(0, 2), 'kubernetes/power-cut'])
  const all = 'kubernetes/placement, kubernetes/drain and kubernetes/power-cut'
  t.strictSame(outcome({ HOSTS: 'xxx', POWER_CUT: 'cut' }), [0, ['kubernetes'], all])
})

test('a run with changed code or a changed step is not recorded, and cannot be resumed', async (t) => {
  const { run, recorded, folder } = checkout(t)
  for (const name of ['SOAK_DURATION', 'SEED', 'BUGS', 'SIM_COUNT', 'RESP_RUNS', 'BACKUP_SEEDS'])
    t.match(run('release next', { [name]: '1' }), { status: 0, stdout: /this run is not recorded/ }, name)
  t.match(run('release next', { DURING: 'touch new.ts' }), { status: 0, stdout: /the checkout has changed/ })
  t.match(run('release --resume next'), { status: 2, stderr: /--resume is not possible/ })
  t.equal(recorded(), '')
  rmSync(join(folder, 'new.ts'))
  writeFileSync(join(folder, 'ignored.log'), '')
  run('release next')
  t.equal(recorded(), 'next passed;')
})

test("a release takes the simulator's seed from its version", async (t) => {
  const { run } = checkout(t)
  t.match(run('release simulator').stdout, /--step simulator SEED=10203$/m)
  t.match(run('release simulator', { SEED: '7' }).stdout, /--step simulator SEED=7$/m)
  t.match(run('weekly properties').stdout, /--all --seeded SEED=20\d{4}$/m)
})

test('the packages, the image and the workflows name the version of Node.js for which the node is tuned', async (t) => {
  const manifests = ['.', 'sdk', 'cli', 'services/cache-node'].map((folder) => `${folder}/package.json`)
  const workflows = ['gate', 'release', 'run'].map((name) => `.github/workflows/${name}.yml`)
  for (const file of [...manifests, ...workflows, 'Dockerfile']) {
    const named = read(file).match(/(?<="node": ">=|node-version: |^FROM .*node:)\d+/gm)
    t.strictSame([...new Set(named)], testedNodeVersions, file)
  }
})
