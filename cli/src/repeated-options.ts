/** Reports an option that takes one value but was given several times. Commander silently keeps the last value. */
import type { Command } from 'commander'

/** Makes a command and its subcommands call `warn` for each such option. Values are left out, as one may be secret. */
export function warnOfRepeatedOptions(command: Command, warn: (text: string) => void): void {
  // `--ttl` and `--ttl-ms` set the same attribute.
  const flagsOf = new Map<string, string[]>()
  for (const option of command.options.filter(({ required, optional }) => required || optional)) {
    const flags = flagsOf.get(option.attributeName()) ?? []
    flagsOf.set(option.attributeName(), flags)
    command.on(`option:${option.name()}`, () => flags.push(`--${option.name()}`))
  }
  command.hook('preAction', () => {
    for (const [attribute, flags] of flagsOf) {
      if (flags.length < 2 || Array.isArray(command.getOptionValue(attribute))) continue
      warn(`${[...new Set(flags)].join(' or ')} was given ${flags.length} times, and only the last value counts`)
    }
  })
  for (const subcommand of command.commands) warnOfRepeatedOptions(subcommand, warn)
}
