/** Runs a program of this folder in its own network, mount and process namespaces, which no packet or process leaves. */
import { execFile } from 'node:child_process'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { requirePrograms } from '#support/programs.ts'
import { patienceMs } from '#support/until.ts'

export const root = resolve(import.meta.dirname, '../..')
export const sandboxTimeoutMs = 5 * patienceMs

const run = promisify(execFile)

/** Resolves with the JSON that the program prints. It and its nodes run on the image's version of Node.js. */
export async function runSandboxed<Report>(program: string, ...args: readonly string[]): Promise<Report> {
  requirePrograms('ip', 'python3')
  const node = (await run(process.execPath, [join(root, 'scripts/image-node.js')])).stdout.trim()
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
  const { stdout } = await run('unshare', [...namespaces, node, join(import.meta.dirname, program), ...args], {
    cwd: root,
    env: { PATH: `${dirname(node)}:${process.env.PATH}` },
    timeout: sandboxTimeoutMs,
    killSignal: 'SIGKILL',
  })
  return JSON.parse(stdout)
}
