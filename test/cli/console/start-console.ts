import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { Test } from '#tap'
import { stateFolder } from '../ringhold.ts'

const bin = fileURLToPath(new URL('../../../cli/bin/ringhold.js', import.meta.url))

/** Runs `ringhold console`, and returns its address with the console key. */
export async function startConsole(t: Test, words: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const child = spawn(process.execPath, [bin, 'console', '--json', ...words], {
    env: { ...process.env, RINGHOLD_STATE_DIR: stateFolder(t), ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exit = once(child, 'exit')
  const stop = () => child.kill('SIGKILL') && exit
  t.teardown(stop)
  for await (const line of createInterface({ input: child.stdout })) {
    const { url } = JSON.parse(line) as { url?: string }
    if (url !== undefined) return { url, child, stop }
  }
  throw new Error('the console did not start')
}
