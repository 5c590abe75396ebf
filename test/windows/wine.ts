/**
 * Runs the Windows build of Node.js under Wine, so that its own Windows code handles paths, pipes, signals and
 * processes. The programs share the host's loopback interface. Wine has no real access rights or TCP keep-alive.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Ran } from '../cli/ringhold.ts'

export const root = resolve(import.meta.dirname, '../..')

export interface WindowsProgram {
  /** The output so far. */
  readonly output: { stdout: string; stderr: string }
  readonly ended: Promise<Ran>
  pressCtrlC(): void
}

/** A new Windows installation in a temporary folder. */
export class Wine {
  readonly #folder = mkdtempSync(join(tmpdir(), 'ringhold-wine-'))
  /** The programs' working directory. */
  readonly home = join(this.#folder, 'My Projéct')
  readonly #node = execFileSync(process.execPath, [join(root, 'scripts/windows-node.js')], { encoding: 'utf8' }).trim()
  readonly #env = {
    PATH: process.env.PATH,
    HOME: this.#folder,
    LC_ALL: 'C.UTF-8',
    WINEPREFIX: join(this.#folder, 'windows'),
    WINEDEBUG: '-all',
    // Without this, Wine would offer to download .NET and a browser engine.
    WINEDLLOVERRIDES: 'mscoree,mshtml=',
    NODE_OPTIONS: `--import ${pathToFileURL(join(import.meta.dirname, 'no-keep-alive.ts')).href.replace('///', '///Z:/')}`,
  }

  constructor() {
    if (/^wine-[0-8]\./.test(`${spawnSync('wine', ['--version']).stdout}`))
      throw new Error('Node.js 26 cannot start under Wine 8 or older; install Wine 10, as in Debian 13')
    mkdirSync(this.home)
    execFileSync('wine', ['winecfg', '-v', 'win10'], { env: this.#env, stdio: 'ignore' })
  }

  /** Starts a script, given by its path in the repository. */
  start(script: string, words: readonly string[] = []): WindowsProgram {
    const scripts = [join(import.meta.dirname, 'relay.ts'), join(root, script)].map((path) => `Z:${path}`)
    const child = spawn('wine', [this.#node, ...scripts, ...words], {
      cwd: this.home,
      env: this.#env,
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    })
    const output = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const)
      child[name].setEncoding('utf8').on('data', (text: string) => {
        output[name] += text
      })
    return {
      // Wine turns SIGINT into the console's event.
      pressCtrlC: () => process.kill(-(child.pid as number), 'SIGINT'),
      output,
      ended: once(child, 'close').then(([code]) => ({ code, ...output })),
    }
  }

  /** Returns the host's path for a path on drive C. */
  hostPathOf(path: string): string {
    return join(this.#env.WINEPREFIX, path.replace('C:', 'drive_c').replaceAll('\\', '/'))
  }

  /** Ends a process, given by its Windows ID, as the Task Manager does. */
  kill(pid: number): void {
    execFileSync('wine', ['taskkill', '/f', '/pid', `${pid}`], { env: this.#env, stdio: 'ignore' })
  }

  /** Ends all programs of this installation, and removes it. */
  close(): void {
    for (const flag of ['--kill', '--wait']) spawnSync('wineserver', [flag], { env: this.#env })
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
