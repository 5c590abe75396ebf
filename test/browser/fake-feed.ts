/**
 * Replaces the page's `fetch` with a feed of random fleet data, and counts drawn frames in the global `frames`. It
 * runs in the browser before the page's own scripts.
 */
export function installFakeFeed({ nodes }: { readonly nodes: number }): void {
  const names = Array.from({ length: nodes }, (_, at) => `node-${at + 1}`)
  const randomBelow = (limit: number) => Math.floor(Math.random() * limit)
  const randomLatency = () => ({ reads: [randomBelow(9), 9 + randomBelow(9), 18 + randomBelow(9)] })
  const randomStatistics = () => ({
    latency: randomLatency(),
    published: randomBelow(999),
    delivered: randomBelow(999),
    subscribers: randomBelow(99),
    evictions: randomBelow(9),
    hits: randomBelow(9_999),
    misses: randomBelow(99),
    sets: randomBelow(999),
    limiterDenials: randomBelow(9),
    deletes: randomBelow(9),
    entries: randomBelow(99_999),
    bytes: randomBelow(1e9),
  })
  const sampleAt = (at: number) => ({
    at,
    latency: randomLatency(),
    nodes: Object.fromEntries(names.map((name) => [name, randomStatistics()])),
  })
  let updates = 0

  Reflect.set(globalThis, 'fetch', async () => {
    // One node periodically dies and returns, so that the ring changes too.
    const gone = updates++ % 16 < 8 ? 'node-7' : ''
    const pictures = names.map((name) => ({
      ...{ name, url: `http://${name}:7001`, zone: '', weight: 1, isOnRing: name !== gone },
      status: name === gone ? 'dead' : 'alive',
      figures: {
        ...randomStatistics(),
        replicas: randomBelow(99_999),
        memoryBytesMax: 1e9,
        missing: randomBelow(9),
        moving: randomBelow(9),
      },
    }))
    const condition = { level: 'good', text: 'This fleet is simulated.' }
    const count = updates === 1 ? 180 : 1
    const samples = Array.from({ length: count }, (_, at) => sampleAt(Date.now() - (count - 1 - at) * 5_000))
    const picture = {
      fleet: 'fake',
      ringSeed: 7,
      copies: 2,
      ring: `${updates}`,
      nodes: pictures,
      hotKeys: [],
      notices: [],
      survival: [],
      risks: [],
      refusals: [],
      oversizedWrites: 0,
      keyspaceSubscriptions: 0,
      recentGaps: { count: 0, lostNodes: [] },
      condition,
    }
    return Response.json({ picture, samples, processes: [], hasKey: true })
  })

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
