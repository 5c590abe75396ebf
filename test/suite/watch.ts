/** The runner's watch mode. Each round runs the whole build, because `tsc --watch` would leave the bundles stale. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type FSWatcher, readdirSync, watch } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

/** Hidden, generated and installed files, and the backups of editors. */
const ignored = /^[.#]|~$|^(dist|node_modules)$/
/** An editor or git writes several files for one change. */
const debounceMs = 100

/** Runs a round now, and after every change below the folders. A change during a round causes one more round. */
export async function repeatOnChange(
  folders: readonly string[],
  round: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const aborted = once(signal, 'abort')
  while (!signal.aborted) {
    let watchers: FSWatcher[] = []
    const changed = new Promise<void>((resolve) => {
      // A recursive watcher cannot leave out folders.
      watchers = folders
        .flatMap(foldersIn)
        .map((folder) => watch(folder, (_, name) => ignored.test(name ?? '') || resolve()))
    })
    const running = round()
    if (await Promise.race([running.then(() => false), changed.then(() => true)]))
      console.log('# a file has changed, so another round follows this one')
    await running
    await Promise.race([changed, aborted])
    for (const watcher of watchers) watcher.close()
    await pause(debounceMs)
  }
}

/** Builds the project, and starts the runner with the arguments if the build has succeeded. */
export async function buildAndTest(args: readonly string[], signal: AbortSignal): Promise<void> {
  const succeeds = async (command: string, words: readonly string[]) =>
    (await once(spawn(command, words, { stdio: 'inherit', signal }), 'exit'))[0] === 0
  console.log('# building')
  if (await succeeds('npm', ['run', '--silent', 'build']))
    await succeeds(process.execPath, [join(import.meta.dirname, 'main.ts'), ...args])
  console.log('# waiting for a change; press Ctrl-C to stop')
}

function foldersIn(folder: string): string[] {
  const inner = readdirSync(folder, { withFileTypes: true }).filter(
    (each) => each.isDirectory() && !ignored.test(each.name),
  )
  return [folder, ...inner.flatMap(({ name }) => foldersIn(join(folder, name)))]
}
