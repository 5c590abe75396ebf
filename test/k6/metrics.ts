/** Replaces `k6/metrics`, and evaluates thresholds such as `rate<0.001` on `http_req_failed{op:get}`. */

type Tags = Readonly<Record<string, string>>
type Values = Readonly<Record<string, number>>

const metrics = new Map<string, Metric>()

abstract class Metric {
  readonly #samples: { readonly value: number; readonly tags: Tags }[] = []

  constructor(name: string) {
    metrics.set(name, this)
  }

  add(value: number | boolean, tags: Tags = {}): void {
    this.#samples.push({ value: Number(value), tags })
  }

  /** Aggregates the samples with the given tag value, or all samples if no tag is given. */
  valuesOf(tag?: string, value?: string): Values {
    const samples = this.#samples.filter(({ tags }) => tag === undefined || tags[tag] === value)
    return this.sumUp(samples.map(({ value }) => value))
  }

  protected abstract sumUp(values: readonly number[]): Values
}

export class Counter extends Metric {
  protected sumUp(values: readonly number[]): Values {
    return { count: sum(values) }
  }
}

export class Rate extends Metric {
  protected sumUp(values: readonly number[]): Values {
    return { rate: values.length > 0 ? sum(values) / values.length : 0 }
  }
}

export class Trend extends Metric {
  protected sumUp(values: readonly number[]): Values {
    const sorted = values.toSorted((a, b) => a - b)
    const at = (share: number) => sorted[Math.ceil(share * (sorted.length - 1))] ?? 0
    return { avg: sum(values) / sorted.length, med: at(0.5), 'p(90)': at(0.9), 'p(99)': at(0.99), max: at(1) }
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

export interface Summary {
  readonly values: Values
  readonly thresholds?: Readonly<Record<string, { readonly ok: boolean }>>
}

/**
 * Returns the metrics in the form that k6 passes to `handleSummary`, including the tagged sub-metrics that have
 * thresholds.
 */
export function summaryOf(thresholds: Readonly<Record<string, readonly string[]>>): Record<string, Summary> {
  const summaries: Record<string, Summary> = {}
  for (const name of new Set([...metrics.keys(), ...Object.keys(thresholds)])) {
    const [, base = '', tag, value] = /^(\w+)(?:{(\w+):(\w+)})?$/.exec(name) ?? []
    const values = metrics.get(base)?.valuesOf(tag, value)
    if (values === undefined) throw new Error(`a threshold refers to the unknown metric ${name}`)
    const held = (thresholds[name] ?? []).map((condition) => [condition, { ok: holds(condition, values) }] as const)
    summaries[name] = { values, thresholds: Object.fromEntries(held) }
  }
  return summaries
}

function holds(condition: string, values: Values): boolean {
  const [, figure = '', operator, bound] = /^([^<>=]+)(<|>|==)([\d.]+)$/.exec(condition) ?? []
  const value = values[figure]
  if (value === undefined)
    throw new Error(`invalid threshold ${condition}; the metric has ${Object.keys(values).join(', ')}`)
  if (operator === '<') return value < Number(bound)
  return operator === '>' ? value > Number(bound) : value === Number(bound)
}
