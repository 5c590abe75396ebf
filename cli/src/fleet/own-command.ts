/** The command with which printed examples start this CLI. In no folder does it download someone else's package. */
import { basename, delimiter, dirname, join } from 'node:path'

/**
 * Returns the command for the CLI that has a module at `url`, and was started as the file `program`. That is the
 * manual's `ringhold` if another terminal will find it too, and otherwise a command for npx.
 */
export function ownCommand({ url = import.meta.url, program = process.argv[1], path = process.env.PATH } = {}): string {
  if (program !== undefined && isGlobal(program, path)) return 'ringhold'
  // An install from a git URL has the CLI inside the package `ringhold`, where npx does not find it by its own name.
  return url.includes('/node_modules/ringhold/cli/') ? 'npx --no-install ringhold' : 'npx @ringhold/cli'
}

/** Returns whether the PATH has the program as `ringhold`. npm adds a folder `.bin` only for the command that it runs. */
function isGlobal(program: string, path = ''): boolean {
  const isOnPath = path.split(delimiter).some((folder) => join(folder, 'ringhold') === program)
  return isOnPath && basename(dirname(program)) !== '.bin'
}
