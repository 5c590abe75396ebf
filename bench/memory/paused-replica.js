/**
 * A Redis workload that makes small changes to large hashes while the last node is paused. A replica that has missed
 * changes needs whole values, so each small command can then cost as much memory as its hash.
 *
 * Every step waits for a condition, so a slow machine makes the workload last longer than `--seconds`, but not fail.
 */
import { setTimeout } from 'node:timers/promises'
import { Agent, request } from 'undici'
import { until } from '../../test/support/until.ts'

const hashCount = 40
/** Half of the changes go to this many hashes. There are several, so that the paused node is a replica of some. */
const hotCount = 4
/** With these fields, a hash takes 800 kB. */
const fields = Array.from({ length: 1_000 }, (_, at) => [`member-${at}`, 'v'.repeat(800)])
/** This pause is too short for the node to be declared dead. */
const shortPauseMs = 1_000
/** The errors of a failover, other than the timeouts that the load counts. */
const failoverError = /RINGHOLD_(OWNER_UNREACHABLE|RING_UNSETTLED|NOT_READY)/

/** The hashes for which a change was acknowledged and read back while they were large. */
const changed = new Set()
const filling = new Set()
let sweep = 0
let arePausesOver = false

export const pausedReplica = {
  async round(client, round, settings) {
    if (client.number === 0 && round === 0) void pauseLastNode(settings)
    do await change(client)
    while (!arePausesOver)
  },
}

/** Changes the client's field in a hash and reads it back. Fills the hash if it is new or has been evicted. */
async function change({ prefix, send, verify }) {
  const key = `hash:${Math.random() < 0.5 ? Math.floor(Math.random() * hotCount) : sweep++ % hashCount}`
  const value = `${prefix} ${performance.now()}`
  const commands = [
    ['HSET', key, prefix, value],
    ['HGET', key, prefix],
    ['HLEN', key],
  ]
  const [written, read, length] = await send(commands, failoverError)
  if (written[0] === '-' || length[0] === '-') return
  if (Number(length.slice(1)) < fields.length) return fill(send, key)
  if (read === `$${value}`) changed.add(key)
  // A key can have two coordinators after a live node was declared dead, so an older value of this client is allowed.
  if (read === `$${value}` || !read.startsWith(`$${prefix} `)) verify(read, value)
}

async function fill(send, key) {
  if (filling.has(key)) return
  filling.add(key)
  await send([['HSET', key, ...fields.flat()]], failoverError).finally(() => filling.delete(key))
}

/** Pauses the last node briefly, and then until it is declared dead. A wait that times out ends the load's process. */
async function pauseLastNode({ pids, urls, tls }) {
  const signal = (name) => process.kill(pids.at(-1), name)
  const dispatcher = new Agent({ connect: tls })
  const isListedAs = (status) => async () => {
    /** @type {any} */
    const { members } = await (await request(`${urls[0]}/v1/topology`, { dispatcher })).body.json()
    return members.some((member) => member.name === `node-${pids.length}` && member.status === status)
  }
  // The benchmark kills its nodes when it exits. If it is killed itself, this process exits and resumes the node.
  const resume = () => signal('SIGCONT')
  process.on('exit', resume)

  await allHashesChanged('before the pauses')
  signal('SIGSTOP')
  await setTimeout(shortPauseMs)
  resume()
  await allHashesChanged('after the short pause')
  signal('SIGSTOP')
  await until(isListedAs('dead'), 'the paused node is declared dead', { everyMs: 100 })
  await allHashesChanged('while the paused node is dead')
  resume()
  process.off('exit', resume)
  await until(isListedAs('alive'), 'the resumed node is alive', { everyMs: 100 })
  await allHashesChanged('after the node has rejoined')
  arePausesOver = true
}

function allHashesChanged(when) {
  changed.clear()
  return until(() => changed.size === hashCount, `every hash has been changed ${when}`)
}
