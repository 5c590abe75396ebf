/** Follows docs/migrating-from-redis.md with its code and its commands, beside a real Redis and real applications. */
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import ts from 'typescript'
import { requirePrograms } from '#support/programs.ts'
import { until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { root } from '../lockfiles/projects.ts'
import { startRedis } from '../redis/servers.ts'
import { FreshFolder } from './fresh-folder.ts'
import { copyRecipe } from './printed-files.ts'
import { SessionSite, type Visitor } from './session-site.ts'

requirePrograms('redis-cli')
const guide = readFileSync(join(root, 'docs/migrating-from-redis.md'), 'utf8')
const folder = await FreshFolder.with(t, 'migration')
copyRecipe('both-session-stores.ts', folder.path)
copyRecipe('tag-sessions.ts', folder.path)
const printedStore = /(?<=^```js\n).*?(?=^```$)/ms.exec(guide)?.[0]
writeFileSync(
  join(folder.path, 'printed-store.mts'),
  `import { client, redis } from './clients.mts'\n${printedStore}export { store }\n`,
)

const commandsIn = (text: string) =>
  [...text.matchAll(/^ *```sh\n(.*?)\n *```$/gms)].flatMap(([, block = '']) => block.trim().split(/\n */))
const commandsRun = new Set<string>()

/** Returns the commands under a heading of the guide. */
function commandsOf(heading: string): string[] {
  const section = guide.split(/^#+ /m).find((each) => each.startsWith(`${heading}\n`))
  if (section === undefined) throw new Error(`the guide has no heading "${heading}"`)
  return commandsIn(section)
}

/** Starts a Redis, and returns the variables that name it and the fleet, and functions that run shell commands. */
async function setUp(t: Test) {
  const REDIS_URL = `redis://127.0.0.1:${(await startRedis(t)).port}`
  const PATH = join(root, 'node_modules/.bin') + delimiter + process.env.PATH
  const variables = { REDIS_URL, PATH, NODES: folder.node, RINGHOLD_NODES: folder.node }
  const shell = async (command: string) => {
    const words = ['-o', 'pipefail', '-c', command.replaceAll('redis://127.0.0.1:6379', REDIS_URL)]
    const { stdout } = await promisify(execFile)('bash', words, { env: { ...process.env, ...variables } })
    commandsRun.add(command)
    return stdout.trim()
  }
  const follow = async (heading: string) => {
    for (const command of commandsOf(heading)) await shell(command)
  }
  return { variables, shell, follow }
}

test('the recipes and the code of the guide compile', async (t) => {
  const files = readdirSync(folder.path).filter((name) => /\.m?ts$/.test(name))
  const program = ts.createProgram(
    files.map((name) => join(folder.path, name)),
    {
      strict: true,
      noEmit: true,
      target: ts.ScriptTarget.ESNext,
      module: ts.ModuleKind.NodeNext,
      allowImportingTsExtensions: true,
      skipLibCheck: true,
      typeRoots: [join(root, 'node_modules/@types')],
      types: ['node'],
    },
  )
  t.equal(ts.formatDiagnostics(ts.getPreEmitDiagnostics(program), ts.createCompilerHost({})), '')
})

test('the store for both systems refuses to start without the name of one', async (t) => {
  const { variables } = await setUp(t)
  await t.rejects(folder.run('node printed-store.mts', { ...variables, SESSIONS_READ_FROM: 'Redis' }), {
    message: /readFrom is "Redis", but must be "redis" or "ringhold"/,
  })
})

test('no order of two requests and a copy loses a logout, a save or a touch, unlike with a plain pair', async (t) => {
  const { variables } = await setUp(t)
  const [IMPORT = '', EXPORT = ''] = ['Move sessions', 'Move sessions back'].map((name) => commandsOf(name).at(-1))
  t.strictSame(JSON.parse(await folder.run('node races.mts recipe', { ...variables, IMPORT, EXPORT })), {
    deploys: { tried: 108, wrong: [] },
    import: { tried: 516, wrong: [] },
    export: { tried: 516, wrong: [] },
  })
  const { deploys } = JSON.parse(await folder.run('node races.mts plain-pair', variables))
  for (const system of ['redis', 'ringhold'])
    t.match(deploys.wrong.join('\n'), `save-${system}-logout-${system}-11000: saved, `, `reading from ${system}`)
})

test('two processes under load move their sessions and back, and every login and logout stays in force', async (t) => {
  const { variables, shell, follow } = await setUp(t)
  const site = new SessionSite(t, join(folder.path, 'express-application.mts'))
  const logins = (count: number) => Promise.all(Array.from({ length: count }, () => site.login()))
  for (const _ of [1, 2]) await site.start({ ...variables, STORE: 'redis' })
  /** These visitors send a request only after each step. */
  const idle = await logins(50)
  const loggedOut: Visitor[] = []
  const readers = await logins(20)
  const shoppers = await Promise.all([1, 2, 3, 4].map(() => logins(10)))

  let rounds = 0
  let isOver = false
  const reading = async () => {
    while (!isOver) await Promise.all(readers.map((visitor) => site.check(visitor)))
  }
  const shopping = async (visitors: Visitor[]) => {
    while (!isOver) {
      visitors.push(await site.login())
      const [oldest, other] = [visitors.shift(), visitors[5]] as [Visitor, Visitor]
      await site.add(other)
      await site.check(other)
      await site.check(oldest)
      await (++rounds % 2 === 0 ? site.logout(oldest) : site.logoutDuringSave(oldest))
      await site.check(oldest)
      loggedOut.push(oldest)
    }
  }
  const load = Promise.all([reading(), ...shoppers.map(shopping)])
  t.teardown(() => {
    isOver = true
  })

  /** Lets the load run, and checks the idle visitors and a sample of the logouts. */
  const observe = async (step: string) => {
    const enough = rounds + 40
    await Promise.race([load, until(() => rounds >= enough, 'the visitors have been served')])
    idle.push(...(await logins(2)))
    const sample = loggedOut.filter((_, at) => at % 20 === 0 || at >= loggedOut.length - 40)
    await Promise.all([...idle, ...sample].map((visitor) => site.check(visitor)))
    t.strictSame(site.faults.splice(0).slice(0, 5), [], step)
  }
  const deploy = async (STORE: string, SESSIONS_READ_FROM = STORE) => {
    for (const count of [1, 2]) {
      await site.start({ ...variables, STORE, SESSIONS_READ_FROM })
      await site.stopOldest()
      await observe(`${count} of 2 processes write to ${STORE} and read from ${SESSIONS_READ_FROM}`)
    }
  }
  const idOf = (visitor?: Visitor) => /=s%3A([\w-]+)/.exec(`${visitor?.cookie}`)?.[1]
  /** Removes a copy, as its early expiry does, and repeats the command that has made it. */
  const copyAgain = async (heading: string, removal: string) => {
    t.not(await shell(removal), '0')
    await shell(`${commandsOf(heading).at(-1)}`)
  }
  const checkAllLogouts = async (step: string) => {
    const visitors = loggedOut.slice()
    while (visitors.length > 0) await Promise.all(visitors.splice(-50).map((visitor) => site.check(visitor)))
    t.strictSame(site.faults.splice(0).slice(0, 5), [], `all logouts are in force ${step}`)
  }

  await deploy('both', 'redis')
  await follow('Move sessions')
  await copyAgain('Move sessions', `ringhold del --cache sessions -- ${idOf(idle[0])}`)
  await deploy('both', 'ringhold')
  await checkAllLogouts('in Ringhold')
  // The guide allows this return without a copy.
  await deploy('both', 'redis')
  await deploy('both', 'ringhold')
  await deploy('ringhold')

  await deploy('both', 'ringhold')
  await follow('Move sessions back')
  await copyAgain('Move sessions back', `redis-cli -u $REDIS_URL DEL sess:${idOf(idle[0])}`)
  await deploy('both', 'redis')
  await deploy('redis')
  isOver = true
  await load
  await checkAllLogouts('in Redis')
  t.ok(site.lateSaves > 100, `${site.lateSaves} of ${rounds} logouts came before a late save`)
})

test('the sessions of @fastify/session move and return with a short stop', async (t) => {
  const { variables, follow } = await setUp(t)
  const site = new SessionSite(t, join(folder.path, 'fastify-application.mts'))
  const visitors: Visitor[] = []
  for (const [STORE, heading] of [['redis', 'Move sessions'], ['ringhold', 'Move sessions back'], ['redis']]) {
    await site.start({ ...variables, STORE })
    for (const visitor of visitors) await site.check(visitor)
    visitors.push(await site.login(), await site.login(), await site.login())
    await site.logout(visitors.find(({ isSignedIn }) => isSignedIn) as Visitor)
    await site.stopOldest()
    if (heading !== undefined) await follow(heading)
  }
  t.strictSame(site.faults, [])
})

test('`invalidateTag` ends imported sessions only after the recipe has tagged them', async (t) => {
  const { variables, shell, follow } = await setUp(t)
  for (const name of ['idle', 'touched', 'saved', 'ended', 'other']) {
    const data = JSON.stringify({ name, user: ['ended', 'other'].includes(name) ? 'bob' : 'ada' })
    await shell(`redis-cli -u $REDIS_URL SET sess:${name} '${data}' EX 600`)
  }
  await follow('Move sessions')
  t.strictSame(JSON.parse(await folder.run('node tags.mts', variables)), {
    before: ['ended', 'idle', 'other', 'saved', 'touched'],
    after: ['other', 'saved'],
    hasTtl: true,
  })
})

test('the steps for a cache leave no outdated value', async (t) => {
  const { shell, follow } = await setUp(t)
  await shell('ringhold set price 10')
  await follow('Move a cache')
  await t.rejects(shell('ringhold get price'), { code: 3 })
})

test('an off-the-shelf application finds its data after the move, and its changes after the return', async (t) => {
  const { shell, follow } = await setUp(t)
  const inRedis = (command: string) => shell(`redis-cli -u $REDIS_URL/1 ${command}`)
  const inFleet = (command: string) => shell(`redis-cli -p ${folder.respPort} -n 1 ${command}`)
  for (const command of [`SET row '{"id": 1}' EX 600`, 'HSET cart lamp 2', 'SET code 7', 'RPUSH jobs mail'])
    await inRedis(command)
  await inFleet('SET row left-from-a-trial')

  await follow('Move an off-the-shelf application')
  const reads = ['GET row', 'HGET cart lamp', 'EXISTS code', 'PERSIST row', 'DBSIZE']
  const repliesOf = (send: typeof inRedis) => Array.fromAsync(reads, (command) => send(command))
  t.strictSame(await repliesOf(inFleet), ['{"id": 1}', '2', '1', '1', '3'])

  for (const command of ['HSET cart lamp 3', 'DEL code', 'EXPIRE row 600']) await inFleet(command)
  await follow('Move an application back')
  t.strictSame(await repliesOf(inRedis), ['{"id": 1}', '3', '0', '1', '2'])
})

test('these tests have run every command that the guide prints', async (t) => {
  const { shell } = await setUp(t)
  // The first paragraph names this command.
  await shell(/`(ringhold doctor[^`]*)`/.exec(guide)?.[1] ?? 'false')
  t.strictSame(
    commandsIn(guide).filter((command) => !commandsRun.has(command)),
    [],
  )
})
