/** Runs the `ringhold` CLI of a built checkout inside this process. */
import { join } from 'node:path'
import { PassThrough, type Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'

type Run = (
  words: readonly string[],
  terminal: { readonly stdout: Writable; readonly stderr: Writable },
  env: NodeJS.ProcessEnv,
) => Promise<number>

/** The sections of `ringhold --help` that list none of Ringhold's commands. `Commands` has only `help`. */
const otherSections = ['Examples', 'Options', 'Commands', 'Exit codes', 'Environment']

export class CommandLine {
  readonly #run: Run
  readonly #env: NodeJS.ProcessEnv

  private constructor(run: Run, env: NodeJS.ProcessEnv) {
    this.#run = run
    this.#env = env
  }

  static async of(root: string, env: NodeJS.ProcessEnv): Promise<CommandLine> {
    const { run } = (await import(pathToFileURL(join(root, 'cli/dist/program.js')).href)) as { readonly run: Run }
    return new CommandLine(run, env)
  }

  /** Runs a command and resolves with its stdout. Throws if it prints nothing. */
  async run(...words: readonly string[]): Promise<string> {
    const [stdout, stderr] = [new PassThrough(), new PassThrough()]
    const outputs = Promise.all([text(stdout), text(stderr)])
    await this.#run(words, { stdout, stderr }, this.#env)
    stdout.end()
    stderr.end()
    const [output, errorOutput] = await outputs
    if (output === '') throw new Error(`ringhold ${words.join(' ')} printed nothing to stdout: ${errorOutput}`)
    return output
  }

  /** Returns each command's arguments and options, parsed from its `--help` output. */
  async flags(): Promise<Record<string, readonly string[]>> {
    const help = await this.run('--help')
    const commands = [...sectionsOf(help)]
      .filter(([title]) => !otherSections.includes(title))
      .flatMap(([, lines]) => lines.map((line) => line.split(' ')[0] as string))
    const flags: Record<string, readonly string[]> = { ringhold: flagsOf(help) }
    for (const command of commands.sort()) flags[command] = flagsOf(await this.run(command, '--help'))
    return flags
  }
}

/** Splits help text into sections and returns the first line of each item. Continuation lines are indented further. */
function sectionsOf(help: string): Map<string, string[]> {
  const sections = new Map<string, string[]>()
  let items: string[] = []
  for (const line of help.split('\n')) {
    const title = /^([A-Z][\w ]*):$/.exec(line)?.[1]
    if (title !== undefined) {
      items = []
      sections.set(title, items)
    } else if (/^ {2}\S/.test(line)) items.push(line.trim())
  }
  return sections
}

function flagsOf(help: string): string[] {
  const words = [...sectionsOf(help)]
    .filter(([title]) => title.endsWith('ptions'))
    .flatMap(([, lines]) => lines.map((line) => line.split(/ {2,}/)[0] as string))
  const parameters = /^Usage: (.*)$/m.exec(help)?.[1]?.match(/<[^>]+>/g) ?? []
  return [...parameters, ...words]
}
