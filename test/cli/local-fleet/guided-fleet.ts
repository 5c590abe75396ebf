/** Starts a local fleet with the commands of the guide "Try access tokens and TLS", as a user would type them. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { type fleetPorts, stateFolder } from '../ringhold.ts'

const root = fileURLToPath(new URL('../../../', import.meta.url))

export interface GuidedFleet {
  /** The environment with which other commands find the fleet. */
  readonly env: NodeJS.ProcessEnv
  /** Returns everything that `ringhold up` has printed. */
  readonly output: () => string
  /** Runs a line in a shell that has none of the guide's variables, and returns its stdout. */
  readonly paste: (line: string | undefined) => Promise<string>
  readonly stop: () => Promise<void>
}

/** Returns a PATH whose `npx @ringhold/cli` runs the checkout's CLI from any directory, and without starting npm. */
export function pathWithNpx(t: Test): string {
  const folder = stateFolder(t)
  const npx = `#!/bin/sh -e\n[ "$1" = @ringhold/cli ]\nshift\nexec '${process.execPath}' '${root}cli/bin/ringhold.js' "$@"\n`
  writeFileSync(join(folder, 'npx'), npx, { mode: 0o700 })
  return `${folder}:${process.env.PATH}`
}

/** Returns a PATH with the checkout's CLI as `ringhold`, linked as the guide's global installation links it. */
function pathWithCli(t: Test): string {
  const folder = stateFolder(t)
  symlinkSync(join(root, 'cli/bin/ringhold.js'), join(folder, 'ringhold'))
  return `${folder}:${dirname(process.execPath)}:${process.env.PATH}`
}

/** Starts two nodes on the given ports. `extra` is a shell command that runs just before `ringhold up`. */
export async function guidedFleet(
  t: Test,
  ports: Awaited<ReturnType<typeof fleetPorts>>,
  extra = ':',
): Promise<GuidedFleet> {
  const cwd = stateFolder(t)
  const env = { RINGHOLD_STATE_DIR: join(cwd, 'my state') }
  const path = { PATH: pathWithCli(t) }

  const guide = readFileSync(join(root, 'docs/getting-started.md'), 'utf8')
  const [, script = ''] = /## Try access tokens and TLS\n.*?```sh\n(.*?)\n```/s.exec(guide) ?? []
  const flags = `--nodes 2 --no-console --port ${ports.port} --peer-port ${ports.peerPort} --resp-port ${ports.respPort}`
  const commands = script.replace('ringhold up', `${extra}\nexec ringhold up ${flags}`)
  const up = spawn('sh', ['-ec', commands], { cwd, env: { ...path, ...env } })
  t.teardown(() => up.kill('SIGKILL'))
  let output = ''
  for (const stream of [up.stdout, up.stderr])
    stream.on('data', (chunk) => {
      output += chunk
    })
  await until(() => output.includes('Press Ctrl-C') || up.exitCode !== null, 'a fleet that is ready')
  if (up.exitCode !== null) throw new Error(`the fleet did not start: ${output}`)
  return {
    env,
    output: () => output,
    paste: async (line = 'false') => (await promisify(execFile)('sh', ['-c', line], { cwd, env: path })).stdout,
    stop: async () => {
      up.kill('SIGTERM')
      await once(up, 'close')
    },
  }
}
