/** Command-line parsing for the benchmarks and the chaos runner. */
import { type ParseArgsConfig, parseArgs } from 'node:util'

const usageExitCode = 2
const helpOptions = ['--help', '-h']

/** The default of `--seed`. Like the seed of the tests, it is the same in every run unless SEED sets another. */
export const defaultSeed = process.env.SEED || '1'

type Options = NonNullable<ParseArgsConfig['options']>
/** The option values that `parseArgs` returns. Options with a default are always present. */
export type Values<Chosen extends Options> = ReturnType<typeof parseArgs<{ options: Chosen }>>['values']

/** Parses the process's command line. `--help` prints the usage and exits. An unknown option exits with code 2. */
export function optionsOf<Chosen extends Options>(usage: string, options: Chosen): Values<Chosen> {
  if (process.argv.some((argument) => helpOptions.includes(argument))) {
    process.stdout.write(`Usage: ${usage}\n`)
    process.exit(0)
  }
  try {
    return parseArgs({ options }).values
  } catch (error) {
    return giveUp(usage, error instanceof Error ? error.message : String(error))
  }
}

/** Prints a command-line error and the usage, then exits with code 2. */
export function giveUp(usage: string, complaint: string): never {
  process.stderr.write(`${complaint}\nUsage: ${usage}\n`)
  process.exit(usageExitCode)
}
