/**
 * Writes the generated parts of the docs: a node's variables, the error codes, the metrics and the CLI reference.
 *
 *      node scripts/docs-tables.js           writes them
 *      node scripts/docs-tables.js --check   exits with 1 where a page and the code differ
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { variables } from '@ringhold/cache-node/internal/config'
import { errorTable } from '@ringhold/sdk/internal/protocol'
import { cliReference } from './cli-reference.js'
import { listMetrics } from './metrics-reference.js'

const isCheck = process.argv.includes('--check')
updateTable('configuration.md', 'config', configTable())
updateTable('errors.md', 'errors', errorsTable())
updateTable('metrics.md', 'metrics', await metricsTable())
updateTable('cli.md', 'commands', await cliReference(tableOf))

/** Replaces the text between a page's marker comments with a table. With --check, it only verifies the text. */
function updateTable(page, name, table) {
  const file = new URL(`../docs/${page}`, import.meta.url)
  const before = readFileSync(file, 'utf8')
  const marks = new RegExp(`(<!-- ${name} -->\n)(?:.*?)(<!-- /${name} -->)`, 's')
  if (!marks.test(before)) fail(`docs/${page} is missing the markers <!-- ${name} --> and <!-- /${name} -->`)
  const after = before.replace(marks, (_, open, close) => `${open}${table}${close}`)
  if (before === after) return
  if (isCheck) fail(`docs/${page} differs from the code: run \`npm run generate\``)
  writeFileSync(file, after)
}

function configTable() {
  /** @type {Record<string, any>} TypeBox leaves a schema's description and default out of its type. */
  const schemas = variables.properties
  const rows = Object.entries(schemas).map(([name, { description, default: value }]) => {
    const [, text, inText] = /^(.*?)(?: \(default: (.*)\))?$/.exec(description)
    const fallback = inText ?? (value === '' ? 'empty' : `\`${value}\``)
    return [`\`${name}\``, text, fallback]
  })
  return tableOf(['variable', 'meaning', 'default'], rows)
}

/** Lists every code, except those that are never sent over HTTP and have a row in the table of the SDK's codes. */
function errorsTable() {
  const [sdkCodes = ''] = readFileSync(new URL('../docs/errors.md', import.meta.url), 'utf8').split('<!-- errors -->')
  const isSdkOnly = ([code, { status }]) =>
    status === undefined && new RegExp(`^\\| [^|]*\`${code}\``, 'm').test(sdkCodes)
  const entries = Object.entries(errorTable).filter((entry) => !isSdkOnly(entry))
  const rows = entries.map(([code, { status, title, retryable, executed }]) => {
    const defaults = [retryable && 'retryable', executed === 'unknown' && 'unknown outcome'].filter(Boolean)
    return [`\`${code}\``, status ?? '–', title, defaults.join(', ')]
  })
  return tableOf(['code', 'status', 'meaning', 'defaults'], rows)
}

async function metricsTable() {
  const rows = (await listMetrics()).map(({ name, type, labels, help }) => {
    return [`\`${name}\``, type, labels.map((label) => `\`${label}\``).join(', ') || '–', help]
  })
  return tableOf(['metric', 'type', 'labels', 'meaning'], rows)
}

function tableOf(head, rows) {
  const lines = [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.map(escapeCell).join(' | ')} |\n`)
  return lines.join('')
}

function escapeCell(cell) {
  return String(cell).replaceAll('|', '\\|')
}

function fail(message) {
  process.stderr.write(`${message}\n`)
  process.exit(1)
}
