/** Renders the commands of `ringhold` as Markdown, from the same definitions that produce their `--help`. */
import { Command, Help } from 'commander'
import { run } from '../cli/dist/program.js'

const lineCharsMax = 120
/** An option that this many commands have, with the same description, is described only once. */
const sharingCommandsMin = 3

/** Returns the generated part of docs/cli.md. `tableOf(head, rows)` renders a Markdown table. */
export async function cliReference(tableOf) {
  const program = await loadProgram()
  const groups = new Map()
  for (const command of program.commands) {
    const title = command.helpGroup().replace(/:$/, '')
    groups.set(title, [...(groups.get(title) ?? []), command])
  }
  const overview = [...groups].map(([title, commands]) => [
    title,
    commands.map((command) => `[\`${command.name()}\`](#ringhold-${command.name()})`).join(', '),
  ])
  const shared = sharedOptionsOf(program.commands)
  const sections = [
    '## Commands\n',
    tableOf(['group', 'commands'], overview),
    '## Global options\n',
    tableOf(['option', 'description'], program.options.map(optionRow)),
    'These options apply to the commands whose usage line shows them:\n',
    tableOf(['option', 'description'], [...shared.values()]),
    '## Exit codes and environment\n',
    `\`\`\`\n${extraHelpOf(program).after}\n\`\`\`\n`,
    ...[...groups].flatMap(([title, commands]) => [
      `## ${title}\n`,
      ...commands.flatMap((command) => sectionsOf(command, shared, tableOf)),
    ]),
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
  }
  try {
    await run([], process, {})
  } finally {
    Command.prototype.parseAsync = parseAsync
  }
  return program
}

/** Returns the table rows of the options that several commands share, by their text. */
function sharedOptionsOf(commands) {
  const rows = commands.flatMap((command) => command.options.map(optionRow))
  const isShared = (row) => rows.filter((other) => String(other) === String(row)).length >= sharingCommandsMin
  return new Map(rows.filter(isShared).map((row) => [String(row), row]))
}

function sectionsOf(command, shared, tableOf) {
  const isShared = (option) => shared.has(String(optionRow(option)))
  const own = command.options.filter((option) => !isShared(option))
  const described = command.registeredArguments.filter(({ description }) => description !== '')
  const rows = [...described.map(argumentRow), ...own.map(optionRow)]
  const sharedFlags = command.options.filter(isShared).map(({ flags }) => ` [${flags}]`)
  const usage = new Help().commandUsage(command).replace(' [options]', (options) => sharedFlags.join('') + options)
  const examples = extraHelpOf(command).before.replace(/^Examples:\n/, '')
  return [
    `### \`ringhold ${command.name()}\`\n`,
    ...(command.registeredArguments.length + sharedFlags.length === 0 ? [] : [`\`${usage}\`\n`]),
    `${wrap(escapeHtml(command.description()))}\n`,
    ...(rows.length === 0 ? [] : [tableOf(['argument or option', 'description'], rows)]),
    `\`\`\`sh\n${examples.replace(/^ {2}/gm, '')}\n\`\`\`\n`,
  ]
}

function argumentRow(argument) {
  const { description, defaultValue } = argument
  const fallback = defaultValue === undefined || String(defaultValue) === '' ? '' : ` (default: ${defaultValue})`
  return [`\`${argument.name()}\``, escapeHtml(description + fallback)]
}

function optionRow(option) {
  return [`\`${option.flags}\``, escapeHtml(new Help().optionDescription(option))]
}

/** Returns the text that a command adds before and after its standard help. */
function extraHelpOf(command) {
  const separator = '\0'
  let text = ''
  command.configureHelp({ formatHelp: () => separator })
  command.configureOutput({
    writeOut: (part) => {
      text += part
    },
  })
  command.outputHelp()
  const [before, after] = text.split(separator)
  return { before: before.trim(), after: after.trim() }
}

/** Keeps placeholders such as `<prefix>` from being read as HTML tags. */
function escapeHtml(text) {
  return text.replace(/`[^`]*`|</g, (match) => (match === '<' ? '&lt;' : match))
}

function wrap(text) {
  return text.replace(new RegExp(`(.{1,${lineCharsMax}})(?: |$)`, 'g'), '$1\n').trimEnd()
}
