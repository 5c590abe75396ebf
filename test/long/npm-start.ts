/** Runs `npm start` as in a terminal. The fleet gets free ports, because the default ones may belong to another fleet. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { called, fleetPorts, stateFolder } from '../cli/ringhold.ts'

const root = resolve(import.meta.dirname, '../..')
/** Sends Ctrl-C to the shell's process group when its input ends. That also happens if the test's process is killed. */
const terminal = '{ read -r _; kill -INT 0; } <&0 &'

export interface StartedFleet {
  /** The environment with which the CLI finds the fleet. */
  readonly env: NodeJS.ProcessEnv
  /** Returns everything that the command has printed. */
  readonly output: () => string
  /** Replaces the default client and Redis ports in a text with those of this fleet. */
  readonly moved: (text: string) => string
  /** Presses Ctrl-C, and resolves when the command has ended. */
  readonly interrupt: () => Promise<void>
}

/** Resolves when the fleet is ready. It is stopped when the test ends. */
export async function npmStart(t: Test): Promise<StartedFleet> {
  const [{ port, peerPort, respPort }, [consolePort]] = await Promise.all([fleetPorts(), freePorts(1)])
  const flags = `--port ${port} --peer-port ${peerPort} --resp-port ${respPort} --console-port ${consolePort}`
  const env = { ...process.env, RINGHOLD_STATE_DIR: stateFolder(t), NO_COLOR: '1' }
  const shell = spawn('bash', ['-c', `${terminal} exec npm start -- ${flags}`], { cwd: root, env, detached: true })
  const closed = once(shell, 'close')
  const interrupt = async (): Promise<void> => {
    shell.stdin.end()
    await closed
  }
  t.teardown(interrupt)
  let output = ''
  for (const stream of [shell.stdout, shell.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
  await until(() => output.includes('Press Ctrl-C') || shell.exitCode !== null, 'the fleet is ready', { everyMs: 50 })
  if (shell.exitCode !== null) throw new Error(`npm start failed: ${output}`)

  const { stdout: help } = await called(['up', '--help'], {})
  const ports = new Map<number, number>()
  for (const [flag, first] of Object.entries({ port, 'resp-port': respPort })) {
    const byDefault = Number(new RegExp(`--${flag} <port>.*?\\(default:\\s+(\\d+)\\)`, 's').exec(help)?.[1])
    for (let node = 0; node < 9; node++) ports.set(byDefault + node, first + node)
  }
  const moved = (text: string): string =>
    text.replace(/(?<=127\.0\.0\.1:|-p |ports |ports \d+ to )\d+/g, (printed) => {
      if (!ports.has(Number(printed))) throw new Error(`${printed} is not a default port of \`ringhold up\``)
      return `${ports.get(Number(printed))}`
    })
  return { env, output: () => output, moved, interrupt }
}
