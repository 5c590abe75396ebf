/** Builds and serves a site of Nuxt, Nitro or Astro. They need a newer Node.js than the tests do, so they get the image's. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import type { Test } from '#tap'
import { installerEnv } from '../lockfiles/install.ts'
import { root } from '../lockfiles/projects.ts'
import { releasedBuild, releases } from '../long/released-build.ts'

type Variables = Readonly<Record<string, string>>

export interface SiteServer {
  readonly url: string
  log(): string
  stop(): Promise<void>
}

const node = `${execFileSync(process.execPath, [join(root, 'scripts/image-node.js')], { env: installerEnv })}`.trim()

/** Variables that a build machine may have, and that must not enter the output. */
export const buildSecrets = {
  RINGHOLD_TOKEN: 'rh_token_of_the_build',
  RINGHOLD_NODES: 'http://127.0.0.1:0/of-the-build',
}

/** Runs a build, and fails with its log if it does not succeed. */
export async function build(t: Test, cwd: string, args: readonly string[], env: Variables = {}): Promise<string> {
  const { closed, log } = start(t, cwd, args, env)
  const [code] = await closed
  if (code !== 0) throw new Error(`the build ended with ${code}: ${log()}`)
  return log()
}

/** Copies a build's output to a folder of its own, where it cannot use the project's packages. */
export function deploy(t: Test, output: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-deployed-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  cpSync(output, folder, { recursive: true, verbatimSymlinks: true })
  return folder
}

/** Starts a server on a free port, which replaces the argument `PORT`, and waits until it serves its home page. */
export async function serve(t: Test, cwd: string, args: readonly string[], env: Variables = {}): Promise<SiteServer> {
  const [port] = await freePorts(1)
  const words = args.map((word) => (word === 'PORT' ? `${port}` : word))
  const { log, stop } = start(t, cwd, words, { HOST: '127.0.0.1', PORT: `${port}`, ...env })
  const url = `http://127.0.0.1:${port}`
  const isUp = async () => (await fetch(url, { method: 'HEAD' }).catch(() => undefined))?.ok
  await until(isUp, `${args.join(' ')} serves its home page`, { everyMs: 200 })
  return { url, log, stop }
}

/** Starts a server that must end by itself, and returns its exit code and its log. */
export async function endOfServer(t: Test, cwd: string, args: readonly string[], env: Variables) {
  const { closed, log } = start(t, cwd, args, { HOST: '127.0.0.1', PORT: `${(await freePorts(1))[0]}`, ...env })
  let code: number | undefined
  void closed.then((result) => ([code] = result))
  await until(() => code !== undefined, `${args.join(' ')} ends`)
  return { code, log: log() }
}

/** Replaces the code of the SDK that is installed in a folder with the previous release's. Returns how to undo that. */
export async function usePreviousSdk(folder: string): Promise<() => void> {
  const dist = join(folder, 'node_modules/@ringhold/sdk/dist')
  renameSync(dist, `${dist}-current`)
  cpSync(join(await releasedBuild(releases.previous), 'sdk/dist'), dist, { recursive: true })
  return () => {
    rmSync(dist, { recursive: true })
    renameSync(`${dist}-current`, dist)
  }
}

/** Rewrites a recipe so that the names of its caches start with the site's name. Returns how to undo that. */
export function useWholeNames(file: string): () => void {
  const printed = readFileSync(file, 'utf8')
  writeFileSync(file, printed.replaceAll("name: '", "name: 'shop-"))
  return () => writeFileSync(file, printed)
}

/** Returns the files below a folder that contain one of the strings. */
export function filesWith(folder: string, strings: readonly string[]): string[] {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  const paths = files.map(({ parentPath, name }) => join(parentPath, name))
  return paths.filter((path) => strings.some((text) => readFileSync(path).includes(text)))
}

/** Starts a process that ends with the test. A test that fails prints the process's output. */
function start(t: Test, cwd: string, args: readonly string[], env: Variables) {
  const PATH = [dirname(node), process.env.PATH].join(delimiter)
  const quiet = { NUXT_TELEMETRY_DISABLED: '1', ASTRO_TELEMETRY_DISABLED: '1', ASTRO_DISABLE_UPDATE_CHECK: 'true' }
  const child = spawn(node, args, { cwd, env: { PATH, ...quiet, ...env }, stdio: ['ignore', 'pipe', 'pipe'] })
  const closed = once(child, 'close')
  let log = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (log += text))
  async function stop() {
    // A development server must end its own child processes.
    child.kill(args.includes('dev') ? 'SIGTERM' : 'SIGKILL')
    await closed
  }
  t.teardown(() => {
    if (!t.passing()) t.comment(`${args.join(' ')}: ${log}`)
    return stop()
  })
  return { closed, stop, log: () => log }
}
