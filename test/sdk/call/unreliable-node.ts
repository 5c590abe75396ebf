/**
 * A fake node for numbers that fails late: it refuses a command, and still executes the ones behind it. Like a real
 * node, it answers a retried write with the outcome of its first execution.
 */

import { ackOf, type Command, conditionOf, type Outcome, RingholdError } from '#sdk/protocol/index.js'
import type { Test } from '#tap'
import { fakeFleet } from '../fake-fleet.ts'
import type { Exchange } from '../fake-session.ts'

export type Fault = 'none' | 'refuse'

export async function unreliableNode(t: Test, refusesBatches = false) {
  const fake = (await fakeFleet(t, 1)).node('node-1')
  const numbers = new Map<string, number>()
  const outcomes = new Map<string, Outcome | RingholdError>()
  let version = 0
  let faults: Fault[] = []
  let untilCut = -1
  let isCut = false
  let onCut: (() => void) | undefined
  /** The sequence numbers of the refused writes that have yet to be executed. */
  const refused = new Set<number>()

  function execute(command: Command): Outcome | RingholdError {
    const { key } = command
    const old = numbers.get(key)
    const condition = conditionOf(command)?.type
    if (condition === (old === undefined ? 'present' : 'absent')) return { type: 'condition-failed' }
    const written = { version: ++version, copies: 1 }
    if (command.type === 'set') {
      numbers.set(key, Number(Buffer.from(command.value).toString()))
      return { type: old === undefined ? 'created' : 'replaced', ...written }
    }
    if (command.type === 'increment') {
      const value = BigInt(old ?? 0) + command.by
      if (command.min !== undefined && value < command.min) return new RingholdError('RINGHOLD_OUT_OF_RANGE')
      numbers.set(key, Number(value))
      return { type: 'counted', value, created: old === undefined, ...written }
    }
    if (command.type === 'delete') return { type: numbers.delete(key) ? 'deleted' : 'absent', ...written }
    if (command.type === 'take') numbers.delete(key)
    if (old === undefined) return { type: 'miss' }
    return { type: 'hit', value: Buffer.from(String(old)), contentType: 'application/json', version }
  }

  function answerOf({ command, sequence, inBatch }: Exchange): Outcome | RingholdError {
    const id = `${sequence} ${inBatch?.index}`
    const known = outcomes.get(id)
    if (known !== undefined) return known
    if (faults.shift() === 'refuse') {
      refused.add(sequence)
      return new RingholdError('RINGHOLD_OVERLOADED')
    }
    refused.delete(sequence)
    if ([...refused].some((other) => other < sequence)) node.reordered++
    const outcome = execute(command)
    // A command that has failed is not recorded, so its retry runs again. A batch records all of its answers.
    if (sequence !== 0 && (inBatch !== undefined || !(outcome instanceof RingholdError))) outcomes.set(id, outcome)
    return outcome
  }

  fake.refusesBatches = refusesBatches
  fake.onCommand = (exchange) => {
    if (untilCut-- === 0) {
      isCut = true
      queueMicrotask(() => {
        isCut = false
        onCut?.()
        exchange.breakOff()
      })
    }
    const answer = answerOf(exchange)
    const isHidden = ackOf(exchange.command) === 'none' && !(answer instanceof RingholdError)
    if (!isCut) exchange.answer(isHidden ? { type: 'accepted' } : answer)
    return true
  }

  const node = {
    url: fake.url,
    /** How many commands were executed while an earlier one was waiting for its retry. */
    reordered: 0,
    /** Returns whether a refused batch has arrived again, which shows that its refusal was lost. */
    hasLostRefusal: () => new Set(fake.refusedBatches).size < fake.refusedBatches.length,
    /** Sets the faults of the next commands. The command at `cutAt`, and those that came with it, lose their replies. */
    plan(planned: readonly Fault[], cutAt = -1, beforeCut?: () => void): void {
      faults = [...planned]
      untilCut = cutAt
      onCut = beforeCut
      refused.clear()
      fake.refusedBatches.length = 0
    },
  }
  return node
}
