/** Formats the short summary that the load scripts print at the end of a run. */

/** The part of the argument of k6's `handleSummary` that the summary uses. */
export interface SummaryData {
  readonly metrics: Readonly<Record<string, Metric | undefined>>
}

interface Metric {
  readonly values: Readonly<Record<string, number>>
  readonly thresholds?: Readonly<Record<string, { readonly ok: boolean }>>
}

/** Formats the request count, the latency per operation and the result of each threshold. */
export function summaryText(title: string, { metrics }: SummaryData): string {
  const figure = (metric: string, value: string): number => metrics[metric]?.values[value] ?? 0
  const latency = (label: string, metric: string): string => {
    const parts = ['avg', 'med', 'p(90)', 'p(99)', 'max'].map((stat) => `${stat} ${ms(figure(metric, stat))}`)
    return `  ${label.padEnd(12)}${parts.join('   ')}`
  }
  const share = (label: string, metric: string): string =>
    `  ${label.padEnd(12)}${(100 * figure(metric, 'rate')).toFixed(2)} %`
  const lines = [
    `${title}`,
    '',
    `  requests    ${figure('iterations', 'count')}, and ${figure('dropped_iterations', 'count')} dropped because no virtual user was free`,
    ...(metrics.ringhold_limit_ms === undefined
      ? [latency('get', 'ringhold_get_ms'), latency('set', 'ringhold_set_ms'), share('hits', 'ringhold_hits')]
      : [latency('limit', 'ringhold_limit_ms'), share('allowed', 'ringhold_allowed')]),
    `  failures    ${figure('ringhold_failures', 'count')}`,
    `  421         ${figure('ringhold_wrong_owner', 'count')}`,
    '',
    ...thresholds(metrics).map(({ name, ok }) => `  ${ok ? '✓' : '✗'} ${name}`),
  ]
  return `\n${lines.join('\n')}\n\n`
}

function thresholds(metrics: SummaryData['metrics']): { name: string; ok: boolean }[] {
  return Object.entries(metrics).flatMap(([metric, entry]) =>
    Object.entries(entry?.thresholds ?? {}).map(([condition, { ok }]) => ({ name: `${metric}: ${condition}`, ok })),
  )
}

function ms(value: number): string {
  return `${value.toFixed(2)} ms`.padEnd(11)
}
