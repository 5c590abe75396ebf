import { variables } from './config.ts'

/** Returns the `--help` text, which lists the node's environment variables and their defaults. */
export function helpText(): string {
  const entries = Object.entries(variables.properties) as [string, { description?: string; default?: unknown }][]
  const width = Math.max(...entries.map(([name]) => name.length))
  const lines = entries.map(([name, { description, default: value }]) => {
    const suffix = value === undefined ? '' : ` (default: ${value === '' ? 'empty' : value})`
    return `  ${name.padEnd(width)}  ${description}${suffix}`
  })
  return `Usage: node main.js [--help]\n\nStarts one node of a Ringhold fleet, configured by environment variables:\n\n${lines.join('\n')}\n`
}
