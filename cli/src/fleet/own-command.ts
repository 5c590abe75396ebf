/** The command with which printed examples start this CLI. In no folder does it download someone else's package. */

/** Returns the command for the CLI that has a module at this URL. */
export function ownCommand(url = import.meta.url): string {
  // An install from a git URL has the CLI inside the package `ringhold`, where npx does not find it by its own name.
  return url.includes('/node_modules/ringhold/cli/') ? 'npx --no-install ringhold' : 'npx @ringhold/cli'
}
