/** Formats the results of a comparison as text tables. */

const ratioTitles = {
  peers: 'ratio to the best other client',
  wait: 'ratio at an equal guarantee',
  bare: 'ratio to the baseline',
  open: 'ratio to the open fleet',
  against: 'ratio to the other build',
}

/** Formats a table of all measurements, followed by one table for each kind of ratio. */
export function tablesOf(summary, ratios) {
  const tables = [measurementRows(summary), ...Object.keys(ratioTitles).map((kind) => ratioRows(kind, ratios))]
  return tables
    .filter((rows) => rows.length > 1)
    .map((rows) => `${aligned(rows)}\n`)
    .join('\n')
}

function measurementRows(summary) {
  const rows = [['', 'client', 'op/s', 'client µs/op', 'server µs/op', 'p50 ms', 'p99 ms']]
  for (const [scenario, clients] of Object.entries(summary)) {
    let label = scenario
    for (const [client, { perSecond, clientUs, serverUs, p50Ms, p99Ms }] of Object.entries(clients)) {
      const numbers = [Math.round(perSecond).toLocaleString('en'), clientUs.toFixed(2), serverUs.toFixed(2)]
      rows.push([label, client, ...numbers, p50Ms.toFixed(3), p99Ms.toFixed(3)])
      label = ''
    }
  }
  return rows
}

function ratioRows(kind, ratios) {
  const rows = [[ratioTitles[kind], 'client', 'op/s', 'client CPU', 'server CPU', 'p50', 'p99', 'compared with']]
  for (const ratio of ratios.filter((each) => each.kind === kind)) {
    const { scenario, client, other, perSecond, clientUs, serverUs, p50Ms, p99Ms } = ratio
    // A very short measurement can take less server CPU time than the kernel's clock resolves.
    const factors = [perSecond, clientUs, serverUs, p50Ms, p99Ms].map((factor) =>
      Number.isFinite(factor) ? `${factor.toFixed(2)} ×` : '',
    )
    rows.push([scenario, client, ...factors, other])
  }
  return rows
}

/** Formats rows of strings as columns, with numbers aligned to the right. */
export function aligned(rows) {
  const widths = rows[0].map((_, column) => Math.max(...rows.map((row) => row[column].length)))
  const cell = (text, column) =>
    /^[\d,.]+( ×)?$/.test(text) ? text.padStart(widths[column]) : text.padEnd(widths[column])
  return rows.map((row) => row.map(cell).join('  ').trimEnd()).join('\n')
}
