/**
 * Draws the ring on a canvas. The 16,384 tokens are laid out clockwise in 128 sectors. Within a sector, they are sorted
 * by coordinator from the inside out:
 *
 *          ╭──── node-3      A node's tokens are scattered over the whole ring. Sorting turns them into a band
 *        ╭─┼──── node-2      whose width shows the node's share. When a node dies, its band shrinks as the other
 *      ╭─┼─┼──── node-1      nodes take over its tokens.
 *
 * Each pixel maps to a precomputed position in the ring, and takes its colour from a lookup table. Unlike drawing a
 * shape per node and sector, this takes the same few milliseconds for 3 nodes as for 100.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Colours } from './colours.ts'

const sectors = 128
const tokensPerSector = tokenCount / sectors
/**
 * The number of colour cells between the inner and outer edge of each slice of the drawn ring. There are several per
 * token, so that animations are smooth.
 */
const steps = 4 * tokensPerSector
/** The ring's inner radius, as a fraction of the canvas radius. */
const hole = 0.52
/**
 * The ring's outer radius, as a fraction of the canvas radius. The margin leaves space for the line that marks a
 * looked-up key.
 */
const outside = 0.95
/** The canvas is drawn at twice its display resolution, which smooths the edges. */
const fineness = 2
const pixelsMax = 1_200
const changeMs = 700
const opaque = 255
const pale = 60

interface Band {
  readonly name: string
  /** The number of tokens that the node coordinates in each of the 128 slices of the drawn ring. */
  readonly widths: Float32Array
}

/** The parts of the ring drawing to highlight or dim. */
export interface Emphasis {
  /** The node to highlight. The tokens of all other nodes are dimmed. */
  readonly node: string | undefined
  readonly token: number | undefined
  /** Unreachable nodes that still own tokens. They are drawn dimmed. */
  readonly silent: ReadonlySet<string>
}

export class RingCanvas {
  readonly canvas = document.createElement('canvas')
  readonly #colours: Colours
  readonly #isCalm = matchMedia('(prefers-reduced-motion: reduce)')
  /** For each pixel, its index in the colour table `#shades`. The last index is for pixels outside the ring. */
  #places = new Uint32Array(0)
  readonly #shades = new Uint32Array(sectors * steps + 1)
  #ring: Ring | undefined
  #emphasis: Emphasis = { node: undefined, token: undefined, silent: new Set() }
  #from: readonly Band[] = []
  #to: readonly Band[] = []
  #changedAt = Number.NEGATIVE_INFINITY
  #isPlanned = false

  constructor(colours: Colours) {
    this.#colours = colours
    this.canvas.setAttribute('role', 'img')
    new ResizeObserver(() => this.#plan()).observe(this.canvas)
  }

  show(ring: Ring): void {
    if (ring.checksum === this.#ring?.checksum) return
    const isFirst = this.#ring === undefined
    const now = this.#bandsNow()
    this.#ring = ring
    this.#to = bandsOf(ring, [...new Set([...now.map(({ name }) => name), ...ring.members.map(({ name }) => name)])])
    const widths = new Map(now.map((band) => [band.name, band.widths]))
    this.#from = this.#to.map(({ name }) => ({ name, widths: widths.get(name) ?? new Float32Array(sectors) }))
    if (!isFirst && !this.#isCalm.matches) this.#changedAt = performance.now()
    this.#plan()
  }

  emphasise(emphasis: Emphasis): void {
    this.#emphasis = emphasis
    this.#plan()
  }

  /**
   * Returns the current widths of the coloured bands that show each node's share of the ring. They are interpolated
   * while a ring change is being animated.
   */
  #bandsNow(): readonly Band[] {
    const part = Math.min(1, (performance.now() - this.#changedAt) / changeMs)
    const eased = 1 - (1 - part) ** 3
    if (part === 1) return this.#to.filter(({ widths }) => widths.some((width) => width > 0))
    return this.#to.map(({ name, widths }, index) => {
      const before = (this.#from[index] as Band).widths
      return { name, widths: widths.map((width, at) => width * eased + (before[at] as number) * (1 - eased)) }
    })
  }

  #plan(): void {
    if (this.#isPlanned) return
    this.#isPlanned = true
    requestAnimationFrame(() => {
      this.#isPlanned = false
      this.#draw()
      if (performance.now() - this.#changedAt < changeMs) this.#plan()
    })
  }

  #draw(): void {
    const { canvas } = this
    const size = Math.min(pixelsMax, Math.round(canvas.clientWidth * devicePixelRatio * fineness))
    const context = canvas.getContext('2d')
    if (size === 0 || !context) return
    if (canvas.width !== size) {
      canvas.width = size
      canvas.height = size
      this.#places = placesOf(size)
    }
    this.#shade()
    const image = context.createImageData(size, size)
    const pixels = new Uint32Array(image.data.buffer)
    for (let at = 0; at < pixels.length; at++) pixels[at] = this.#shades[this.#places[at] as number] as number
    context.putImageData(image, 0, 0)
    if (this.#emphasis.token !== undefined) this.#drawMark(context, this.#emphasis.token)
  }

  #shade(): void {
    const { node, silent } = this.#emphasis
    const begun = new Float32Array(sectors)
    for (const { name, widths } of this.#bandsNow()) {
      const isPale = silent.has(name) || (node !== undefined && node !== name)
      const shade = pixelOf(this.#colours.of(name), isPale ? pale : opaque)
      for (let sector = 0; sector < sectors; sector++) {
        const from = begun[sector] as number
        const to = from + ((widths[sector] as number) * steps) / tokensPerSector
        begun[sector] = to
        this.#shades.fill(shade, sector * steps + Math.round(from), sector * steps + Math.round(to))
      }
    }
  }

  /**
   * Marks a key's token on the drawn ring: a radial line at the token's angle, and a dot in its coordinator's colour.
   */
  #drawMark(context: CanvasRenderingContext2D, token: number): void {
    const half = this.canvas.width / 2
    const angle = ((token + 0.5) / tokenCount) * 2 * Math.PI - Math.PI / 2
    const [x, y] = [Math.cos(angle), Math.sin(angle)]
    const radius = radiusAt((this.#rankOf(token) + 0.5) / tokensPerSector)
    context.setTransform(half, 0, 0, half, half, half)
    context.strokeStyle = getComputedStyle(this.canvas).color
    context.lineWidth = 0.012
    context.beginPath()
    context.moveTo(x * (hole - 0.14), y * (hole - 0.14))
    context.lineTo(x, y)
    context.stroke()
    context.beginPath()
    context.arc(x * radius, y * radius, 0.032, 0, 2 * Math.PI)
    context.fillStyle = this.#colours.of(this.#ring?.coordinator(token) ?? '')
    context.fill()
    context.stroke()
    context.resetTransform()
  }

  /** Returns a token's position, counted from the inside out, among the tokens in its slice of the drawn ring. */
  #rankOf(token: number): number {
    const ring = this.#ring as Ring
    const places = new Map(this.#to.map(({ name }, place) => [name, place]))
    const placeOf = (each: number) => places.get(ring.coordinator(each) ?? '') ?? 0
    const own = placeOf(token)
    const first = token - (token % tokensPerSector)
    let rank = 0
    for (let other = first; other < first + tokensPerSector; other++) {
      const place = placeOf(other)
      if (place < own || (place === own && other < token)) rank++
    }
    return rank
  }
}

/**
 * Returns the radius that encloses the given fraction of the ring's area. Placing tokens by area gives inner and outer
 * tokens the same size on screen.
 */
function radiusAt(part: number): number {
  return Math.sqrt(hole ** 2 + part * (outside ** 2 - hole ** 2))
}

function placesOf(size: number): Uint32Array<ArrayBuffer> {
  const places = new Uint32Array(size * size).fill(sectors * steps)
  const half = size / 2
  for (let row = 0; row < size; row++) {
    for (let column = 0; column < size; column++) {
      const [x, y] = [(column + 0.5 - half) / half, (row + 0.5 - half) / half]
      const part = (x * x + y * y - hole ** 2) / (outside ** 2 - hole ** 2)
      if (part < 0 || part >= 1) continue
      // The pixel's angle as a fraction of a full turn, clockwise from the top.
      const turn = (Math.atan2(x, -y) / (2 * Math.PI) + 1) % 1
      places[row * size + column] = Math.floor(turn * sectors) * steps + Math.floor(part * steps)
    }
  }
  return places
}

/**
 * Converts a hex colour to a 32-bit ImageData pixel. Assumes a little-endian CPU, which all browsers run on in
 * practice.
 */
function pixelOf(colour: string, alpha: number): number {
  const value = Number.parseInt(colour.slice(1), 16)
  return ((alpha << 24) | ((value & 255) << 16) | (value & 0xff00) | (value >> 16)) >>> 0
}

function bandsOf(ring: Ring, names: readonly string[]): Band[] {
  const bands = new Map(names.map((name) => [name, { name, widths: new Float32Array(sectors) }]))
  for (let token = 0; token < tokenCount; token++) {
    const widths = bands.get(ring.coordinator(token) ?? '')?.widths
    const sector = Math.floor(token / tokensPerSector)
    if (widths) widths[sector] = (widths[sector] as number) + 1
  }
  return [...bands.values()]
}
