/** Runs the shell commands of the docs as they are printed, in a temporary copy of the deployment files. */
import { execFile } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const root = fileURLToPath(new URL('../../', import.meta.url))

/** Returns the `sh` code blocks between a heading and the next one. The page's path is relative to docs/. */
export function commandsOf(page: string, heading: string): string[] {
  return blocksOf(page, heading, 'sh')
}

/** Returns the code blocks of one language between a heading and the next one. */
export function blocksOf(page: string, heading: string, language: string): string[] {
  const sections = readFileSync(join(root, 'docs', page), 'utf8').split(/^##+ /m)
  const section = sections.find((text) => text.startsWith(`${heading}\n`))
  if (section === undefined) throw new Error(`docs/${page} has no section "${heading}"`)
  const blocks = [...section.matchAll(/^```(\w*)\n(.*?)^```/gms)]
  return blocks.filter(([, name]) => name === language).map(([, , code]) => code as string)
}

/** A reader's shell, which keeps its exported variables and its functions from one `run` to the next. */
export class Shell {
  readonly folder = mkdtempSync(join(tmpdir(), 'ringhold-manual-'))
  readonly #env: NodeJS.ProcessEnv

  constructor(variables: NodeJS.ProcessEnv) {
    this.#env = {
      ...process.env,
      ...variables,
      TEST_NODE: process.execPath,
      TEST_CLI: join(root, 'cli/bin/ringhold.js'),
    }
    for (const name of ['deploy', 'docker-compose.yml', 'docker-compose.tls.yml'])
      cpSync(join(root, name), join(this.folder, name), { recursive: true })
  }

  /** Runs commands and returns their stdout. Rejects if one fails. `ringhold` runs the CLI of this build. */
  async run(commands: string | undefined): Promise<string> {
    if (commands === undefined) throw new Error('the docs lack a code block that the test runs')
    const script = [
      'set -eo pipefail; touch .state; source .state',
      'ringhold() { "$TEST_NODE" "$TEST_CLI" "$@"; }',
      commands,
      // `set -e` ignores a failure before `&&`.
      'status=$?; { export -p; declare -f; } > .state; exit $status',
    ].join('\n')
    const running = promisify(execFile)('bash', ['-c', script], { cwd: this.folder, env: this.#env })
    running.child.stdin?.end()
    return (await running).stdout.trim()
  }

  /** Returns the text of a file that the commands have written. */
  read(path: string): string {
    return readFileSync(join(this.folder, path), 'utf8')
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}
