/**
 * A temporary project outside this repository, with a test's files, the packed Ringhold packages and the test's
 * dependencies.
 */
import { execFile } from 'node:child_process'
import { cp, mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { Test } from 'tap'
import { patienceMs } from '#support/until.js'
import { RunningFleet } from '../release/running-fleet.ts'

const root = resolve(import.meta.dirname, '../../..')

export class FreshFolder {
  readonly path: string
  /** The file name of the SDK tarball. */
  readonly sdk: string
  /** The URL of one node of the fleet. */
  readonly node: string

  private constructor(path: string, sdk: string, node: string) {
    this.path = path
    this.sdk = sdk
    this.node = node
  }

  /**
   * Copies a repository folder to a temporary directory, installs the SDK and any other named Ringhold packages there,
   * and starts a fleet.
   */
  static async with(t: Test, files: string, ...others: readonly string[]): Promise<FreshFolder> {
    const path = await mkdtemp(join(tmpdir(), `ringhold-${basename(files)}-`))
    t.teardown(() => rm(path, { recursive: true, force: true }))
    await cp(join(root, files), path, { recursive: true, filter: (file) => !file.endsWith('node_modules') })
    const workspaces = ['@ringhold/sdk', ...others].flatMap((name) => ['--workspace', name])
    // The test run has built the packages, and installed.packages.ts checks their `prepack` scripts.
    await unhooked('npm', ['pack', '--ignore-scripts', ...workspaces, '--pack-destination', path], root)
    const packed = (await readdir(path)).filter((file) => file.endsWith('.tgz'))
    const sdk = packed.find((file) => file.includes('sdk')) as string
    const options = ['--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline']
    await unhooked('npm', ['install', ...options, ...packed.map((file) => `./${file}`)], path)
    const fleet = await RunningFleet.start(join(root, 'cli/dist/main.js'))
    t.teardown(() => fleet.stop())
    const { nodes: [node] = [] } = await fleet.until('ready')
    return new FreshFolder(path, sdk, node?.url ?? '')
  }

  /** Runs a command in the folder with `NODES` set to the fleet. Returns its stdout and stderr, even if it fails. */
  async run(command: string): Promise<string> {
    const [program = '', ...args] = command.split(' ')
    const file = program === 'node' ? process.execPath : resolve(this.path, 'node_modules/.bin', program)
    const ended = unhooked(file, args, this.path, { NODES: this.node })
    const { stdout, stderr } = await ended.catch((error) => error as { stdout: string; stderr: string })
    return stdout + stderr
  }
}

/** Returns the expected output that an example's `→` comments describe. */
export function printedBy(text: string): string {
  return [...text.matchAll(/→ ([^→\n]+?) *(?=→|$)/gm)].map(([, line]) => `${line}\n`).join('')
}

/** Runs a program without tap's loader hooks, which break the TypeScript compiler and add their own output. */
function unhooked(program: string, args: readonly string[], cwd: string, variables: Record<string, string> = {}) {
  const env = { ...process.env, ...variables }
  return promisify(execFile)('env', ['-u', 'NODE_OPTIONS', program, ...args], { cwd, env, timeout: patienceMs * 5 })
}
