/** A small fleet with slow links, for tests that count what the writes of one key cost. */
import { type ByteCommand, type Operation, type Outcome, RingholdError } from '@ringhold/sdk/internal/protocol'
import { operationCommand } from '#node/operations/typed/commands.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { operationOf, type RedisCommand } from './operations.ts'
import { type Answer, type Fate, SmallNet, type SmallNetOptions, type SmallNode } from './small-net.ts'
import { recordsIn } from './wire/apply.ts'

type Fields<T = ByteCommand> = T extends ByteCommand ? Omit<T, 'cache' | 'key'> : never
/** A command without its key: one of the node's own, a typed operation, or a Redis command. */
export type Call = Fields | { readonly operation: Operation } | { readonly redis: RedisCommand }
export interface Box {
  readonly answer: Answer | undefined
}

export const roundTripMs = 20
export const range = (count: number) => Array.from({ length: count }, (_, at) => at)
export const setTo = (text: string) => ({ type: 'set', value: Buffer.from(text), contentType: 'text/plain' }) as const

/** Returns the outcome or the error of a command, or undefined if it has no reply yet. */
export function resultOf({ answer }: Box): Outcome | RingholdError | undefined {
  return answer === undefined || answer instanceof RingholdError ? answer : answer.outcome
}

/** Starts three nodes. The owners of the keys are `a` and `b`, in this order. */
export function busyFleet(options: SmallNetOptions = {}) {
  const net = new SmallNet(['a', 'b', 'c'], { ...options, settings: { claimTokensMax: 16_384, ...options.settings } })
  net.setView(net.all)
  net.run(100)
  const [a, b, c] = [net.node('a'), net.node('b'), net.node('c')]
  const placeOf = (nth: number) => {
    const key = net.keyOf('a', ['a', 'b'], nth)
    return { token: a.engine.ring.token(key), cache: 'default', key: Buffer.from(key) }
  }
  const place = placeOf(0)
  const link: { fate: Fate } = { fate: roundTripMs / 2 }
  let sent = { bytes: 0, sequences: [] as (number | undefined)[] }
  net.fate = ({ request, isReply }) => {
    if (request.type !== 'apply' || isReply) return link.fate
    sent.bytes += request.records.length
    sent.sequences.push(...recordsIn(request).map(({ idempotencyKey }) => idempotencyKey?.sequence))
    return link.fate
  }
  /** Returns the bytes and the records' sequence numbers that were sent to replicas since the last call. */
  const traffic = () => {
    const last = sent
    sent = { bytes: 0, sequences: [] }
    return last
  }
  let lastSequence = 0
  /** Returns a new command of an SDK client, or of a Redis client. Sending it a second time is a retry. */
  const commandOf = (call: Call, { at = place, client = 7 } = {}): NodeCommand => {
    if ('redis' in call) return operationOf(at, [call.redis])
    const command =
      'operation' in call
        ? operationCommand(new Map(), at, call.operation)
        : NodeCommand.of({ ...at, ...call } as unknown as ByteCommand)
    return Object.assign(command, { client, sequence: command.isWrite ? ++lastSequence : 0 })
  }
  /** Runs until the commands have their replies, and returns how many round trips that took. */
  const finish = (boxes: readonly Box[]): number => {
    const start = net.now
    while (boxes.some(({ answer }) => answer === undefined)) {
      if (net.now - start > 30_000) throw new Error('A command received no reply')
      net.run(1)
    }
    return (net.now - start) / roundTripMs
  }
  /** Sends commands together, and returns their results. */
  const send = (commands: readonly NodeCommand[], node: SmallNode = a) => {
    const boxes = node.pipeline(commands.map((command) => command.kept()))
    finish(boxes)
    return boxes.map(resultOf)
  }
  const run = (...calls: Call[]) => send(calls.map((call) => commandOf(call)))
  /** Returns the names of the things that the coordinator has not given back. */
  const borrowed = () => Object.entries(a.engine.borrowed).flatMap(([name, count]) => (count === 0 ? [] : name))
  return { net, a, b, c, place, placeOf, link, traffic, commandOf, finish, send, run, borrowed }
}
