/**
 * A temporary project outside this repository, with a test's files, the packed Ringhold packages and the test's
 * dependencies.
 */
import { execFile } from 'node:child_process'
import { cp, mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { patienceMs } from '#support/until.ts'
import type { Test } from '#tap'
import { npmInstall } from '../lockfiles/install.ts'
import { type NpmProjectName, npmProjects, root } from '../lockfiles/projects.ts'
import { RunningFleet } from '../release/running-fleet.ts'
import { seed } from '../seed.ts'

export class FreshFolder {
  readonly path: string
  /** The file name of the SDK tarball. */
  readonly sdk: string
  /** The URL of one node of the fleet. */
  readonly node: string
  /** The Redis port of that node. */
  readonly respPort: number

  private constructor(path: string, sdk: string, node: string, respPort: number) {
    this.path = path
    this.sdk = sdk
    this.node = node
    this.respPort = respPort
  }

  /**
   * Copies a project to a temporary directory, installs its libraries and its Ringhold packages there, and starts a
   * fleet. It changes no file of the checkout, so other tests can run meanwhile.
   */
  static async with(t: Test, project: NpmProjectName): Promise<FreshFolder> {
    const { folder, workspaces } = npmProjects[project]
    const path = await mkdtemp(join(tmpdir(), `ringhold-${project}-`))
    t.teardown(() => rm(path, { recursive: true, force: true }))
    // A user who has tried the examples leaves these in their folder.
    const filter = (file: string) => !/(node_modules|package-lock\.json|\.tgz)$/.test(file)
    await cp(join(root, folder), path, { recursive: true, filter })
    const selection = workspaces.flatMap((workspace) => ['--workspace', workspace])
    // The test run has built the packages, and installed.long.ts checks their `prepack` scripts.
    await outputOf('npm', ['pack', '--ignore-scripts', ...selection, '--pack-destination', path], root)
    const packed = (await readdir(path)).filter((file) => file.endsWith('.tgz'))
    const sdk = packed.find((file) => file.includes('sdk')) as string
    await npmInstall(project, path, ['--ignore-scripts', ...packed.map((file) => `./${file}`)])
    const fleet = await RunningFleet.start(join(root, 'cli/bin/ringhold.js'))
    t.teardown(() => fleet.stop())
    const { nodes: [node] = [] } = await fleet.until('ready')
    return new FreshFolder(path, sdk, node?.url ?? '', node?.respPort ?? 0)
  }

  /**
   * Runs a command in the folder, with `NODES` and `SEED` set. Returns its stdout and stderr, or rejects with them. A
   * string is split at spaces, so pass a list if the command has an absolute path.
   */
  run(command: string | readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<string> {
    const [program = '', ...args] = typeof command === 'string' ? command.split(' ') : command
    const file = program === 'node' ? process.execPath : resolve(this.path, 'node_modules/.bin', program)
    return outputOf(file, args, this.path, { NODES: this.node, SEED: `${seed}`, ...variables })
  }
}

/** Returns the expected output that an example's `→` comments describe. */
export function printedBy(text: string): string {
  return [...text.matchAll(/→ ([^→\n]+?) *(?=→|$)/gm)].map(([, line]) => `${line}\n`).join('')
}

/** Runs a program, and returns its stdout and stderr without colours. */
function outputOf(program: string, args: readonly string[], cwd: string, variables = {}): Promise<string> {
  const options = { cwd, env: { ...process.env, ...variables }, timeout: patienceMs * 5 }
  return new Promise((resolve, reject) => {
    execFile(program, args, options, (error, stdout, stderr) =>
      error ? reject(new Error(`${error.message}\n${stdout}`)) : resolve(stripVTControlCharacters(stdout + stderr)),
    )
  })
}
