/** A line chart of the last few minutes, labelled with its latest and its highest value. */
import { el, setText } from './elements.ts'

/**
 * The size of the SVG viewBox. It is large enough for integer coordinates, which are much faster to format than
 * fractions. That matters on a page with hundreds of charts.
 */
const width = 1800
const height = 400
const sampleMs = 5_000
/** Points that are further apart than this are drawn with a gap in the line. */
const gapMs = 3 * sampleMs
const svg = 'http://www.w3.org/2000/svg'

export interface Point {
  readonly at: number
  readonly value: number
}

/** The time range that a chart shows, in milliseconds since the Unix epoch. */
export interface Span {
  readonly from: number
  readonly to: number
}

export interface ChartOptions {
  readonly title: string
  readonly format: (value: number) => string
  /** The maximum of the y-axis. Defaults to the highest value. */
  readonly top?: number
}

export class Chart {
  readonly element: HTMLElement
  readonly #options: ChartOptions
  readonly #now = el('strong')
  readonly #highest = el('span')
  readonly #beginning = el('span')
  readonly #drawing = document.createElementNS(svg, 'svg')
  readonly #line = document.createElementNS(svg, 'path')
  readonly #area = document.createElementNS(svg, 'path')

  constructor(options: ChartOptions) {
    this.#options = options
    this.#drawing.setAttribute('viewBox', `0 0 ${width} ${height}`)
    this.#drawing.setAttribute('preserveAspectRatio', 'none')
    this.#drawing.setAttribute('role', 'img')
    this.#line.setAttribute('class', 'line')
    this.#area.setAttribute('class', 'area')
    this.#drawing.append(this.#area, this.#line)
    const caption = el('figcaption', {}, el('span', {}, options.title), this.#now)
    const axis = el('div', { class: 'axis', 'aria-hidden': 'true' }, this.#beginning, this.#highest)
    this.element = el('figure', { class: 'chart' }, caption, this.#drawing, axis)
  }

  /** Redraws the chart. The points must be ordered oldest first. */
  update(points: readonly Point[], { from, to }: Span): void {
    const { title, format, top } = this.#options
    const highest = Math.max(0, ...points.map(({ value }) => value))
    const last = points.at(-1)
    const latest = last && to - last.at < gapMs ? format(last.value) : '–'
    const minutes = Math.round((to - from) / 60_000)
    setText(this.#now, latest)
    setText(this.#beginning, `${minutes} min ago`)
    setText(this.#highest, points.length === 0 ? '' : `max ${format(highest)}`)
    this.#drawing.setAttribute(
      'aria-label',
      `${title} over the last ${minutes} minutes: currently ${latest}, maximum ${format(highest)}`,
    )
    const runs = runsOf(points)
    const xOf = ({ at }: Point) => Math.round((width * (at - from)) / (to - from))
    const yOf = ({ value }: Point) => Math.round(height * (0.98 - (0.95 * value) / (top ?? (highest || 1))))
    const place = (point: Point) => `${xOf(point)} ${yOf(point)}`
    const lines = runs.map((run) => `M${run.map(place).join('L')}`)
    this.#line.setAttribute('d', lines.join(''))
    const areas = runs.map((run, index) => {
      return `${lines[index]}V${height}H${xOf(run[0] as Point)}Z`
    })
    this.#area.setAttribute('d', areas.join(''))
  }
}

/** Splits a series of points into continuous runs, breaking wherever samples are missing. */
function runsOf(points: readonly Point[]): Point[][] {
  const runs: Point[][] = []
  let before = Number.NEGATIVE_INFINITY
  for (const point of points) {
    if (point.at - before > gapMs) runs.push([])
    runs.at(-1)?.push(point)
    before = point.at
  }
  return runs
}
