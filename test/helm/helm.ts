/** Runs Helm for the tests of deploy/helm. */
import { execFile, execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const root = fileURLToPath(new URL('../../', import.meta.url))
export const chart = `${root}deploy/helm`
export const helmPath = execFileSync(process.execPath, [`${root}scripts/helm.js`], { encoding: 'utf8' }).trim()

/** Runs Helm and resolves with its stdout. Rejects with its output if it fails. */
export async function helm(args: readonly string[], input = '', env: NodeJS.ProcessEnv = {}): Promise<string> {
  const running = promisify(execFile)(helmPath, args, { env: { ...process.env, ...env } })
  running.child.stdin?.on('error', () => undefined).end(input)
  try {
    return (await running).stdout
  } catch (error) {
    const { stdout, stderr } = error as { stdout: string; stderr: string }
    throw new Error(`helm ${args[0]} failed: ${stderr}${stdout}`)
  }
}
