/** Converts the reply of a command to a Lua value, by the rules of Redis. */

import { formatDouble } from '../wire/double.ts'
import { CommandError } from '../wire/errors.ts'
import { Double, Encoded, nullArray, Pairs, type Protocol, Raw, Replies, type Reply, Verbatim } from '../wire/reply.ts'
import { Slices } from '../wire/slices.ts'
import { costs } from './costs.ts'
import type { Stack } from './stack.ts'

/** Pushes a reply. `protocol` is the one that the script has selected with `redis.setresp`. */
export function pushReply(stack: Stack, reply: Reply, protocol: Protocol): void {
  stack.machine.spend(costs.hostCall)
  if (typeof reply === 'number' || typeof reply === 'bigint') stack.push(Number(reply))
  else if (typeof reply === 'string' || reply instanceof Uint8Array) stack.push(reply)
  else if (reply === null || reply === nullArray) {
    if (protocol === 2) stack.push(false)
    else stack.pushNil()
  } else if (reply instanceof CommandError) pushTagged(stack, 'err', reply.message)
  else if (reply instanceof Raw && reply.text.startsWith('+')) pushTagged(stack, 'ok', reply.text.slice(1, -2))
  else if (reply instanceof Raw || reply instanceof Replies || reply instanceof Encoded)
    throw new TypeError('A script cannot read an encoded reply')
  else if (reply instanceof Verbatim) stack.push(reply.text)
  else if (reply instanceof Double) pushDouble(stack, reply.value, protocol)
  else if (reply instanceof Pairs) pushArray(stack, reply.toArray(protocol), protocol)
  else if (reply instanceof Slices) {
    stack.machine.spend(costs.value * reply.length + reply.contentBytes)
    if (protocol === 2 || reply.shape === 'array') pushArray(stack, reply.toArray(), protocol)
    else pushCollection(stack, reply.shape === 'map' ? reply.toMap() : new Set(reply.toArray()))
  } else if (Array.isArray(reply)) pushArray(stack, reply, protocol)
  else if (protocol === 3) pushCollection(stack, reply)
  else {
    stack.machine.spend(costs.value * reply.size)
    pushArray(stack, reply instanceof Map ? [...reply].flat() : [...reply], protocol)
  }
}

function pushArray(stack: Stack, elements: readonly Reply[], protocol: Protocol): void {
  stack.reserve()
  const table = stack.pushTable(elements.length)
  let index = 1
  for (const element of elements) {
    pushReply(stack, element, protocol)
    stack.setField(table, index++)
  }
}

/** Pushes the table that represents a status or an error. */
export function pushTagged(stack: Stack, tag: 'ok' | 'err', text: string): void {
  const table = stack.pushTable()
  stack.push(text)
  stack.setField(table, tag)
}

function pushDouble(stack: Stack, value: number, protocol: Protocol): void {
  stack.machine.spend(costs.value)
  if (protocol === 2) stack.push(formatDouble(value))
  else {
    stack.reserve()
    const table = stack.pushTable()
    stack.push(value)
    stack.setField(table, 'double')
  }
}

function pushCollection(stack: Stack, collection: Map<string, Reply> | Set<Reply>): void {
  stack.reserve()
  const wrapper = stack.pushTable()
  const table = stack.pushTable()
  for (const [key, value] of collection.entries()) {
    pushReply(stack, key, 3)
    if (collection instanceof Map) pushReply(stack, value, 3)
    else stack.push(true)
    stack.api.lua_rawset(stack.thread, table)
  }
  stack.setField(wrapper, collection instanceof Map ? 'map' : 'set')
}
