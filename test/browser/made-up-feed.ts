/**
 * Replaces the page's EventSource with a feed of random fleet data, and counts drawn frames in the global `frames`. It
 * runs in the browser before the page's own scripts.
 */
export function pretendFleet({ nodes, everyMs }: { readonly nodes: number; readonly everyMs: number }): void {
  const names = Array.from({ length: nodes }, (_, at) => `node-${at + 1}`)
  const some = (most: number) => Math.floor(Math.random() * most)
  const measured = () => ({
    hits: some(9_999),
    misses: some(99),
    sets: some(999),
    deletes: some(9),
    entries: some(99_999),
    bytes: some(1e9),
  })
  const sampleAt = (at: number) => ({ at, nodes: Object.fromEntries(names.map((name) => [name, measured()])) })
  let turn = 0

  class MadeUpFeed extends EventTarget {
    constructor() {
      super()
      const emit = (type: string, data: unknown) =>
        this.dispatchEvent(new MessageEvent(type, { data: JSON.stringify(data) }))
      setTimeout(() =>
        emit(
          'history',
          Array.from({ length: 180 }, (_, at) => sampleAt(Date.now() - (180 - at) * 5_000)),
        ),
      )
      setInterval(() => {
        // One node periodically dies and returns, so that the ring changes too.
        const gone = turn++ % 16 < 8 ? 'node-7' : ''
        const pictures = names.map((name) => ({
          ...{ name, url: `http://${name}:7001`, zone: '', weight: 1, isOnRing: name !== gone },
          status: name === gone ? 'dead' : 'alive',
          figures: {
            ...measured(),
            replicas: some(99_999),
            memoryBytesMax: 1e9,
            evictions: 0,
            missing: some(9),
            moving: some(9),
          },
        }))
        const condition = { level: 'good', text: `This is made up.` }
        emit('sample', sampleAt(Date.now()))
        emit('picture', {
          fleet: 'made-up',
          ringSeed: 7,
          copies: 2,
          ring: `${turn}`,
          nodes: pictures,
          hotKeys: [],
          condition,
        })
      }, everyMs)
    }
  }
  Reflect.set(globalThis, 'EventSource', MadeUpFeed)

  const draw = Reflect.get(globalThis, 'requestAnimationFrame') as (step: (now: number) => void) => number
  let frames = 0
  let last = 0
  Reflect.set(globalThis, 'requestAnimationFrame', (step: (now: number) => void) =>
    draw((now) => {
      if (now !== last) Reflect.set(globalThis, 'frames', ++frames)
      last = now
      step(now)
    }),
  )
}
