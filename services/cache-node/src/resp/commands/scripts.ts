/** `EVAL` and `SCRIPT` on the client's node, which finds the script and its key. The key's coordinator runs it. */
import { longKeyBytesMax, RingholdError } from '@ringhold/sdk/internal/protocol'
import { hashTagOf, hasTag } from '../../operations/groups/hash-tag.ts'
import { costs } from '../../operations/lua/costs.ts'
import { scriptWorkMax, tooMuchWork } from '../../operations/lua/limits.ts'
import { compileScript } from '../../operations/lua/runtime.ts'
import { type Script, scriptOf } from '../../operations/lua/script.ts'
import { evalCommands } from '../../operations/scripts/eval-commands.ts'
import { CommandError } from '../../operations/wire/errors.ts'
import { operationBytes } from '../../operations/wire/program.ts'
import { noReply, ok } from '../../operations/wire/reply.ts'
import type { Request } from '../../operations/wire/request.ts'
import { firstKeyAt, keysEndOf, shaChars } from '../../operations/wire/script-call.ts'
import { scriptsPerShare, unnamedOwner } from '../../script-cache/script-cache.ts'
import type { ScriptSharing } from '../../script-cache/sharing.ts'
import type { Key } from '../execution/key.ts'
import { type KeyCommand, Operating } from '../execution/operating.ts'
import { Barrier, errorReplyOf, type Part, Sequence, type Work } from '../execution/steps.ts'
import type { Call, RedisCommand } from './command.ts'
import type { QueuedCalls } from './queued-calls.ts'
import { withSubcommands } from './subcommands.ts'

const noScript = new CommandError('NOSCRIPT No matching script. Please use EVAL.')
/** An invalid cache name, used to check that an access token has a permission for all caches. */
const allCaches = '*'

export const scriptCommands: readonly RedisCommand[] = [
  ...evalCommands.map((command) => ({ ...command, run: evaluate })),
  withSubcommands({ name: 'script', summary: 'Manages the script cache of the fleet.' }, [
    { name: 'load', arity: 3, access: 'get', summary: 'Caches a script, and returns its SHA-1.', run: load },
    { name: 'exists', arity: -3, access: 'get', summary: 'Returns whether scripts are cached.', run: exists },
    { name: 'flush', arity: -2, access: 'flush', summary: 'Removes all scripts from all nodes.', run: flush },
  ]),
]

/** A script call whose script and key are resolved. If it has no key, it can be batched with commands on any key. */
export interface PlannedScript extends KeyCommand {
  readonly key: Key | undefined
}

/**
 * Looks up a call's script in the local cache, and determines the key that it runs on. Returns any error as a value.
 */
export function planScript(call: Call): PlannedScript | CommandError {
  try {
    return plan(call)
  } catch (error) {
    return errorReplyOf(error, call.client.backend)
  }
}

/** Yields a step that fetches from other nodes any scripts that a transaction calls and this node has not cached. */
export function* fetchScripts(calls: QueuedCalls): Generator<Part> {
  if (calls.countOf(({ script }) => script?.isSha === true) === 0) return
  const missing = new Set<string>()
  for (let index = 0; index < calls.length && missing.size < scriptsPerShare; index++) {
    if (!calls.commandAt(index).script?.isSha) continue
    const { request, client } = calls.callAt(index)
    const sha = shaAt(request, 1)
    if (isMissing(client.backend.scripts.sharing, sha)) missing.add(sha)
    yield noReply
  }
  if (missing.size > 0) yield fetching([...missing])
}

function evaluate(call: Call): Work {
  const planned = planScript(call)
  return planned === noScript && call.request.lengthOf(1) === shaChars
    ? new Sequence(afterFetch(call))
    : stepOf(planned)
}

function* afterFetch(call: Call): Generator<Part> {
  yield fetching([shaAt(call.request, 1)])
  yield stepOf(planScript(call))
}

function fetching(shas: readonly string[]): Barrier {
  return new Barrier(({ host }) => host.backend.scripts.sharing.fetch(shas).then(() => noReply))
}

function stepOf(planned: PlannedScript | CommandError): Part {
  if (planned instanceof CommandError) return planned
  const step = new Operating(planned.key)
  step.add(planned)
  return step
}

function plan(call: Call): PlannedScript {
  const { command, request, cache, client } = call
  const { access, backend, protocol } = client
  const sharing = sharingOf(call)
  if (command.script?.isSha && request.lengthOf(1) !== shaChars) throw noScript
  const keysEnd = keysEndOf(request)
  checkSizes(request, keysEnd)
  const script = command.script?.isSha ? sharing.cache.use(shaAt(request, 1)) : sentScript(sharing, request)
  if (script === undefined) throw noScript
  sharing.remember(script, ownerOf(call))
  if (command.script?.isReadOnly && script.hasShebang && !script.isReadOnly)
    throw new CommandError('ERR Can not execute a script with write flag using *_ro command.')
  const isReadOnly = command.script?.isReadOnly || script.isReadOnly
  const writes = isReadOnly ? 'read-only' : access.allows({ type: 'set', cache }) ? 'allowed' : 'forbidden'
  const keys = keysEnd - firstKeyAt
  const keyAt =
    keys === 0 ? 0 : keys === 1 || isOneGroup(call, keysEnd) ? firstKeyAt : backend.scripts.findKey(script, request)
  const key = keys === 0 ? undefined : call.key(keyAt)
  const effect = writes === 'allowed' && keys > 0 ? 'overwrites' : 'reads'
  return {
    request,
    from: 2,
    to: request.count,
    effect,
    protocol,
    sink: undefined,
    script: { script, keyAt, writes },
    publisher: isReadOnly ? undefined : access.publisher,
    key,
  }
}

/** Returns whether all `KEYS` of a call are in one group. */
function isOneGroup({ request, hasGroups }: Call, keysEnd: number): boolean {
  const tag = hasGroups ? hashTagOf(request.borrow(firstKeyAt)) : undefined
  for (let at = firstKeyAt + 1; at < keysEnd; at++) if (!hasTag(request, at, tag)) return false
  return true
}

function checkSizes(request: Request, keysEnd: number): void {
  // Passing an argument to Lua takes two calls. Fail a script that cannot afford them before anything is allocated for it.
  if (2 * costs.hostCall * (request.count - firstKeyAt) > scriptWorkMax) throw tooMuchWork()
  const bytes = request.to(request.count - 1) - request.to(2)
  if (bytes > operationBytes)
    throw new CommandError(
      `ERR the keys and arguments of the script have ${bytes} bytes, but the limit is ${operationBytes}`,
      'script:limit',
    )
  for (let index = firstKeyAt; index < keysEnd; index++) {
    if (request.lengthOf(index) <= longKeyBytesMax) continue
    const detail = `the key has ${request.lengthOf(index)} bytes, but the limit is ${longKeyBytesMax}`
    throw new RingholdError('RINGHOLD_BAD_KEY', { detail })
  }
}

/** Returns the script of an `EVAL`. Throws if it is new and does not compile. */
function sentScript(sharing: ScriptSharing, request: Request): Script {
  const script = scriptOf(request.view(1))
  const known = sharing.cache.use(script.sha)
  if (known !== undefined) return known
  compileScript(script)
  return script
}

/** Returns the name of the access token to whose share of the script cache a call's script belongs. */
function ownerOf({ client }: Call): string {
  return client.record.accessToken ?? unnamedOwner
}

function load(call: Call): Work {
  const sharing = sharingOf(call)
  const script = scriptOf(call.request.view(2))
  compileScript(script)
  const owner = ownerOf(call)
  return new Barrier(() => sharing.load(script, owner).then(() => script.sha))
}

function exists(call: Call): Work {
  const sharing = sharingOf(call)
  const { request } = call
  if (request.count - 2 > scriptsPerShare) throw new CommandError(`ERR at most ${scriptsPerShare} scripts can be named`)
  const shas = Array.from({ length: request.count - 2 }, (_, at) => shaAt(request, at + 2))
  return new Barrier(async () => {
    await sharing.fetch(shas.filter((sha) => isMissing(sharing, sha)))
    return shas.map((sha) => Number(sharing.cache.peek(sha) !== undefined))
  })
}

function flush(call: Call): Work {
  const sharing = sharingOf(call)
  const { request, client } = call
  const hasMode = request.count === 3 && (request.is(2, 'sync') || request.is(2, 'async'))
  if (request.count > 2 && !hasMode) throw new CommandError('ERR SCRIPT FLUSH only support SYNC|ASYNC option')
  client.access.check({ type: 'flush', cache: allCaches })
  client.access.auditClear('(scripts)')
  return new Barrier(() => sharing.flush().then(() => ok))
}

/** Returns the fleet's scripts. Throws if scripts are turned off. */
function sharingOf({ client: { backend } }: Call): ScriptSharing {
  backend.scripts.checkEnabled()
  return backend.scripts.sharing
}

/**
 * Returns an argument as a lowercase SHA-1. It reads one extra character, so an overlong argument matches no script.
 */
function shaAt(request: Request, index: number): string {
  return request.text(index, shaChars + 1).toLowerCase()
}

function isMissing({ cache }: ScriptSharing, sha: string): boolean {
  return sha.length === shaChars && cache.peek(sha) === undefined
}
