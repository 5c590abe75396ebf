/**
 * The example commands that `ringhold up` prints. They can be pasted unchanged into another terminal, because they
 * contain the fleet's ports, TLS files and state directory, and read its access token from that directory.
 */

import { booleanOf } from '@ringhold/cache-node/internal/settings'
import { ownCommand } from '../fleet/own-command.ts'
import { tlsFilesOf } from '../fleet/tls.ts'
import { mayWrite } from './fleet-security.ts'
import { schemeOf } from './node-process.ts'
import { shellSyntax } from './shell-syntax.ts'
import { type NodeRecord, StateFolder } from './state-folder.ts'

type Node = Pick<NodeRecord, 'name' | 'url' | 'respPort'>

/** Returns example commands for curl and the CLI. They include writes only if the access token may write. */
export function tryThis(nodes: readonly Node[], env: NodeJS.ProcessEnv): string[] {
  const shell = shellSyntax()
  const folder = env.RINGHOLD_STATE_DIR
  const token = tokenText(env)
  const ringhold = words(
    folder && shell.assign('RINGHOLD_STATE_DIR', shell.quote(folder)),
    token && shell.assign('RINGHOLD_TOKEN', token),
    ownCommand(),
  )
  const first = nodes[0] as Node
  const other = nodes[Math.min(2, nodes.length - 1)] as Node
  const victim = nodes[Math.min(1, nodes.length - 1)] as Node
  const path = '/v1/caches/default/keys/greeting'
  const curl = words(shell.curl, '-i', ...tlsFlags(env), token && `-H "authorization: Bearer ${token}"`)
  const crash = shell.chain(
    `${ringhold} kill ${victim.name}`,
    `${ringhold} members`,
    `${ringhold} start ${victim.name}`,
  )
  if (!mayWrite(env)) return [`${curl} ${first.url}/v1/topology`, `${ringhold} stats`, ...crash]
  return [
    `${curl} -X PUT -H 'content-type: text/plain' -d 'Hello' ${first.url}${path}`,
    `${curl} ${other.url}${path}`,
    ...shell.chain(`${ringhold} fill 5000`, `${ringhold} stats`),
    ...crash,
  ]
}

/** Returns the example for redis-cli, or undefined if the Redis protocol is off. */
export function tryRedis([first]: readonly Node[], env: NodeJS.ProcessEnv): string | undefined {
  if (first?.respPort === undefined) return undefined
  const token = tokenText(env)
  const tls = schemeOf(env) === 'https' ? ['--tls', ...tlsFlags(env)] : []
  const command = mayWrite(env) ? 'get greeting' : 'ping'
  return words(token && shellSyntax().assign('REDISCLI_AUTH', token), `redis-cli -p ${first.respPort}`, ...tls, command)
}

/** Returns the shell expression for the access token, or undefined if the fleet needs none. */
function tokenText(env: NodeJS.ProcessEnv): string | undefined {
  if (!env.RINGHOLD_TOKENS || !env.RINGHOLD_TOKEN) return undefined
  return `$(cat ${shellSyntax().quote(new StateFolder(env).tokenPath)})`
}

/** Returns the flags for the TLS files, which are the same for curl and redis-cli. */
function tlsFlags(env: NodeJS.ProcessEnv): string[] {
  const files = tlsFilesOf({ ...env, RINGHOLD_TLS_CA: env.RINGHOLD_TLS_CA || env.NODE_EXTRA_CA_CERTS })
  if (files === undefined || !env.RINGHOLD_TLS_CERT) return []
  const own = booleanOf(env.RINGHOLD_TLS_MUTUAL) ? files.own : undefined
  return Object.entries({ cacert: files.ca, ...own }).map(([name, path]) => `--${name} ${shellSyntax().quote(path)}`)
}

function words(...parts: (string | undefined)[]): string {
  return parts.filter(Boolean).join(' ')
}
