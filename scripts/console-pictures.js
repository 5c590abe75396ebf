/**
 * Takes the console screenshots for the docs. It starts five nodes, simulates application traffic for two minutes and
 * opens the console in Chromium. Set CHROMIUM if the browser is not at /usr/bin/chromium.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Ringhold } from '@ringhold/sdk'
import { chromium } from 'playwright-core'
import { freePorts } from '#support/free-ports.ts'

const folder = fileURLToPath(new URL('../docs/pictures/', import.meta.url))
const useMs = 120_000
const people = 3_000
const bytesMax = 150_000
/** The height of each picture in pixels. A picture is named after its view, except for the editor of the Keys view. */
const heights = { overview: 880, ring: 880, caches: 510, misses: 980, memory: 880, keys: 800, editor: 830 }
const caches = { sessions: { ttlMs: 1_800_000, memoryShare: 0.2 }, pages: { ttlMs: 30_000, valueBytesMax: 262_144 } }

const state = mkdtempSync(join(tmpdir(), 'ringhold-pictures-'))
const [port] = await freePorts(20)
const up = spawn(
  process.execPath,
  ['cli/bin/ringhold.js', 'up', '--json', '--port', `${port}`, '--peer-port', `${port + 10}`],
  {
    cwd: fileURLToPath(new URL('..', import.meta.url)),
    env: { ...process.env, RINGHOLD_STATE_DIR: state, RINGHOLD_CACHES: JSON.stringify(caches) },
    stdio: ['ignore', 'pipe', 'inherit'],
  },
)
try {
  const { nodes, console: url } = await ready(up)
  const enough = new AbortController()
  const using = use(nodes[0].url, enough.signal)
  await Promise.race([using, pause(useMs)])
  await takePictures(url)
  enough.abort()
  await using
} finally {
  up.kill()
  await once(up, 'exit')
  rmSync(state, { recursive: true, force: true })
}

async function ready({ stdout }) {
  for await (const line of createInterface({ input: stdout })) {
    const event = JSON.parse(line)
    if (event.event === 'ready') return event
  }
  throw new Error('the fleet did not start')
}

/** Simulates visitors until aborted. The traffic varies over time, and some users are more popular than others. */
async function use(node, signal) {
  const cache = await Ringhold.connect({ nodes: [node], connectTimeoutMs: 20_000, failOpen: true })
  await cache.subscribe('visits', () => {})
  while (!signal.aborted) {
    const abreast = 20 + 30 * (1 + Math.sin(performance.now() / 15_000)) + 20 * Math.random()
    await Promise.all(Array.from({ length: abreast }, () => visit(cache, Math.floor(people * Math.random() ** 3))))
    await pause(50)
  }
  await cache.close()
}

async function visit(cache, id) {
  const key = `user:${id}`
  if ((await cache.get(key)) === undefined)
    await cache.set(
      key,
      { id, name: ['Ada', 'Grace', 'Edsger', 'Barbara'][id % 4], visits: 1 + (id % 9) },
      { ttlMs: 3_600_000, tags: [`team:${id % 7}`] },
    )
  if (id % 10 === 0) await cache.cache('sessions').getOrSet(`session:${id}`, () => `signed in as ${key}`)
  if (id % 10 === 2) await cache.publish('visits', key)
  // A mistyped cache name gives the diagnosis something to find.
  if (id % 100 === 20) await cache.cache('sesions').get(`session:${id}`)
  if (id % 10 === 1)
    await cache.cache('pages').getOrSet(`/profile/${id}`, () => '<p>Profile</p>'.repeat(200 + (id % 307)))
  if (id % 10 === 3) await shop(cache.cache('shop'), id)
}

/** Reads with the usual faults: a TTL that is too short, rows that do not exist, and keys with a timestamp. */
async function shop(cache, id) {
  await cache.getOrSet(`shop:product:${id % 70}`, () => 'Lamp')
  await cache.getOrSet(`shop:price:${id % 300}`, () => 19, { ttlMs: 50 })
  await cache.getOrSet(`shop:rate:${id % 30}`, () => 1.1, { ttlMs: 100, staleIfErrorMs: 60_000 })
  if (id % 40 === 23) await cache.getOrSet(`shop:coupon:${id}`, () => undefined)
  if (id % 50 === 13) await cache.getOrSet(`shop:offers:${Date.now()}`, () => [], { ttlMs: 5_000 })
}

async function takePictures(url) {
  mkdirSync(folder, { recursive: true })
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: ['--no-sandbox'],
  })
  const page = await browser.newPage({ viewport: { width: 1100, height: 800 }, colorScheme: 'light' })
  await page.goto(url)
  for (const [name, height] of Object.entries(heights)) {
    const view = name === 'editor' ? 'keys' : name
    await page.evaluate(`location.hash = '${view}'`)
    if (view === 'memory') await page.getByRole('button', { name: 'Scan' }).click()
    await page.waitForSelector('main tbody tr')
    await page.waitForSelector('#condition[data-level="good"]')
    if (view === 'misses') await page.getByRole('button', { name: 'Show prefixes of shop' }).click()
    if (view === 'ring') await page.fill('#ring-key', 'user:42')
    if (name === 'editor') await page.locator('tbody button').first().click()
    await page.setViewportSize({ width: 1100, height })
    // The console refreshes its statistics and charts once a second.
    await pause(3_000)
    await page.evaluate('document.activeElement.blur()')
    const path = join(folder, `${name}.png`)
    await page.screenshot({ path })
    const { size } = statSync(path)
    console.log(`${path}: ${size} bytes`)
    if (size > bytesMax) throw new Error(`${path} has ${size} bytes; the limit for a screenshot is ${bytesMax}`)
  }
  await browser.close()
}
