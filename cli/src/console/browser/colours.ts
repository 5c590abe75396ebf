/**
 * Node colours, from Paul Tol's "bright" scheme. They remain distinguishable with all common forms of colour blindness,
 * on light and dark backgrounds. Larger fleets reuse the colours in lighter and darker shades, and a node's name is
 * always shown next to its colour.
 */

const bright = ['#4477aa', '#ee6677', '#228833', '#ccbb44', '#66ccee', '#aa3377'] as const
/** How much white (positive) or black (negative) is mixed in on each pass through the palette. */
const shades = [0, 0.45, -0.4, 0.25, -0.2] as const

/** Returns the colour of the n-th node, counted in the order in which the page first saw the nodes. */
export function colourAt(index: number): string {
  const colour = bright[index % bright.length] as string
  const shade = shades[Math.floor(index / bright.length) % shades.length] as number
  const channels = [1, 3, 5].map((at) => {
    const value = Number.parseInt(colour.slice(at, at + 2), 16)
    return Math.round(value + ((shade > 0 ? 255 : 0) - value) * Math.abs(shade))
  })
  return `#${channels.map((value) => value.toString(16).padStart(2, '0')).join('')}`
}

/** Assigns each node a stable colour, which does not change when other nodes join or leave. */
export class Colours {
  readonly #places = new Map<string, number>()

  /** Returns a node's position in the palette, and assigns the next position to a new node. */
  place(name: string): number {
    const place = this.#places.get(name) ?? this.#places.size
    this.#places.set(name, place)
    return place
  }

  of(name: string): string {
    return colourAt(this.place(name))
  }
}
