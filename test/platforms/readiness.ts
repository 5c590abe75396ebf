/**
 * Runs the situation that its first argument names, in which a node's readiness decides whether entries survive, and
 * prints a report. The second argument is for how many milliseconds no operator steps in. The third is the program of
 * the previous version's node.
 */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { Ringhold } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { Bridge, cli, type Machine, type NameRecord } from './machines.ts'
import { becomesReady, StatefulSet } from './stateful-set.ts'

const [situation = '', unattended = '', previousProgram = ''] = process.argv.slice(2)
const unattendedMs = Number(unattended)
const keys = Array.from({ length: 1_000 }, (_, at) => `entry:${at}`)
const urlOf = ({ addresses }: Machine) => `http://${addresses[0]}:7001`

function connect(node: Machine): Promise<Ringhold> {
  return Ringhold.connect({ nodes: urlOf(node), timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
}

async function fill(node: Machine): Promise<void> {
  await using client = await connect(node)
  await client.setMany(keys.map((key) => [key, key]))
}

async function lostAt(node: Machine): Promise<number> {
  await using client = await connect(node)
  return (await client.getMany(keys)).filter((value, at) => value !== keys[at]).length
}

async function filledSet(replicas: number): Promise<StatefulSet> {
  const set = new StatefulSet()
  await set.scaleTo(replicas)
  await fill(set.pod(0))
  return set
}

/** Returns where a rollout stops, and what is lost after the operator has undone it and restarted every pod. */
async function undone(set: StatefulSet, stoppedAt: number | undefined) {
  const replicas = set.pods.size
  if (stoppedAt !== undefined) await set.delete(stoppedAt)
  await set.scaleTo(replicas)
  await set.rollOut({})
  return { stoppedAt, lost: await lostAt(set.pod(0)) }
}

const situations: Record<string, () => Promise<object>> = {
  async 'isolated hosts'() {
    const set = await filledSet(3)
    return undone(set, await set.rollOut({ isIsolated: true }, unattendedMs))
  },

  async 'wrong peer URL'() {
    const set = await filledSet(2)
    const variables = { RINGHOLD_PEER_URL: 'http://10.244.0.1:7101' }
    return undone(set, await set.rollOut({ variables }, unattendedMs))
  },

  async 'all pods deleted'() {
    const set = await filledSet(3)
    await Promise.all([0, 1, 2].map((ordinal) => set.delete(ordinal)))
    await set.scaleTo(3)
    await cli('wait 3 --timeout 2m', { RINGHOLD_NODES: urlOf(set.pod(0)) })
    return { waited: set.bridge.machines.some(({ log }) => log.includes('RINGHOLD_SEEDS_SILENT')) }
  },

  async 'restart beside a dead host'() {
    const set = await filledSet(3)
    await set.loseHost(0)
    await cli('wait 2 --timeout 2m', { RINGHOLD_NODES: urlOf(set.pod(1)) })
    await set.delete(2)
    return { isReady: await becomesReady(await set.create(2), patienceMs), lost: await lostAt(set.pod(2)) }
  },

  async 'two pods return'() {
    const set = await filledSet(3)
    for (const ordinal of [0, 1, 2]) await set.loseHost(ordinal)
    const first = await set.create(0)
    const isReadyAlone = await becomesReady(first, unattendedMs)
    const second = await set.create(1)
    return { isReadyAlone, areReady: await Promise.all([first, second].map((pod) => becomesReady(pod, patienceMs))) }
  },

  async 'lone pod'() {
    const set = await filledSet(3)
    for (const ordinal of [0, 1, 2]) await set.loseHost(ordinal)
    const pod = await set.create(0)
    const isReadyAtFirst = await becomesReady(pod, unattendedMs)
    const [, addresses = '', command] = /for ip in ([\d. ]+); do (.*?); done/.exec(pod.log) ?? []
    for (const [ordinal, dead] of set.pods)
      if (addresses.split(' ').includes(dead.addresses[0] as string)) await set.delete(ordinal)
    return { isReadyAtFirst, command, left: [...set.pods.keys()], isReady: await becomesReady(pod, patienceMs) }
  },

  async 'previous image'() {
    const set = new StatefulSet()
    await set.scaleTo(2, { program: previousProgram })
    await fill(set.pod(0))
    const stops = [await set.rollOut({}), await set.rollOut({ program: previousProgram })]
    return { stops: stops.filter((ordinal) => ordinal !== undefined), lost: await lostAt(set.pod(0)) }
  },

  /** Swarm's DNS has a task, under its own name and under that of its service, only once the task is healthy. */
  async 'growth in Swarm'() {
    const bridge = new Bridge(['10.0.1.1/24'])
    const { environment } = parse(readFileSync('deploy/swarm.yml', 'utf8')).services.node
    const { RINGHOLD_SEEDS, RINGHOLD_URL, RINGHOLD_PEER_URL } = environment
    const records: NameRecord[] = []
    const areReady = []
    for (const slot of [1, 2]) {
      const [name, address] = [`cache_node.${slot}.${'t'.repeat(25)}`, `10.0.1.${slot + 1}`]
      const task = await bridge.add(`task${slot}`, [`${address}/24`], [[address, `task${slot}`]])
      const variables = JSON.stringify({ RINGHOLD_SEEDS, RINGHOLD_URL, RINGHOLD_PEER_URL, RINGHOLD_INSECURE: '1' })
      const command = [process.execPath, 'services/cache-node/dist/main.js']
      task.start(command, JSON.parse(variables.replaceAll('{{.Task.Name}}', name)))
      areReady.push(await becomesReady(task, unattendedMs))
      records.push([address, name], [address, 'tasks.node'])
      bridge.publish(records)
      if (slot === 1) await fill(task)
    }
    const [first, second] = bridge.machines as [Machine, Machine]
    await first.stop('SIGKILL', patienceMs)
    return { areReady, lost: await lostAt(second) }
  },
}

const report = await (situations[situation] as () => Promise<object>)()
process.stdout.write(JSON.stringify(report), () => process.exit(0))
