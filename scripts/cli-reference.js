/** Renders the commands of `ringhold` as Markdown, from the same definitions that produce their `--help`. */
import { Command, Help } from 'commander'
import { run } from '../cli/dist/program.js'

/** Returns the generated part of docs/cli.md. `tableOf(head, rows)` renders a Markdown table. */
export async function cliReference(tableOf) {
  const program = await loadProgram()
  const groups = new Map()
  for (const command of program.commands) {
    const title = command.helpGroup().replace(/:$/, '')
    groups.set(title, [...(groups.get(title) ?? []), command])
  }
  const sections = [
    ...[...groups].flatMap(([title, commands]) => [
      `## ${title}\n`,
      tableOf(['command', 'purpose', 'options'], commands.map(commandRow)),
    ]),
    '## Global options\n',
    tableOf(['option', 'description'], program.options.map(optionRow)),
    '## Exit codes and environment\n',
    `\`\`\`\n${helpFooterOf(program)}\n\`\`\`\n`,
  ]
  return sections.join('\n')
}

/**
 * Returns the CLI's root command. The CLI exports only `run`, so this function captures the command object by
 * temporarily replacing `parseAsync`.
 */
async function loadProgram() {
  const { parseAsync } = Command.prototype
  let program
  Command.prototype.parseAsync = async function () {
    program = this
    return this
  }
  try {
    await run([], process, {})
  } finally {
    Command.prototype.parseAsync = parseAsync
  }
  return program
}

function commandRow(command) {
  const usage = new Help().commandUsage(command).replace(' [options]', '')
  return [`\`${usage}\``, escapeHtml(command.summary()), command.options.map(({ long }) => `\`${long}\``).join(', ')]
}

function optionRow(option) {
  return [`\`${option.flags}\``, escapeHtml(new Help().optionDescription(option))]
}

/** Returns the text that a command adds after its standard help. */
function helpFooterOf(command) {
  const separator = '\0'
  let text = ''
  command.configureHelp({ formatHelp: () => separator })
  command.configureOutput({
    writeOut: (part) => {
      text += part
    },
  })
  command.outputHelp()
  return text.split(separator)[1].trim()
}

/** Keeps placeholders such as `<prefix>` from being read as HTML tags. */
function escapeHtml(text) {
  return text.replace(/`[^`]*`|</g, (match) => (match === '<' ? '&lt;' : match))
}
