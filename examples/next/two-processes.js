/**
 * Shows two Next.js processes sharing one cache. When one process invalidates a value, the other also stops serving it.
 */
import { spawn } from 'node:child_process'

process.env.RINGHOLD_NODES ||= 'http://127.0.0.1:7001'
process.env.RINGHOLD_NEXT_NAME ||= 'example'

/** Starts a Next.js server and resolves with its process and URL once it is listening. */
function start() {
  const server = spawn('node_modules/.bin/next', ['start', '--hostname', '127.0.0.1', '--port', '0'])
  return new Promise((resolve, reject) => {
    server.once('exit', (code) => reject(new Error(`next start exited with code ${code}`)))
    let said = ''
    server.stdout.on('data', (text) => {
      said += text
      const [url] = /http:\/\/127\.0\.0\.1:\d+/.exec(said) ?? []
      if (url) resolve({ server, url })
    })
  })
}

const [one, other] = await Promise.all([start(), start()])
const price = async ({ url }) => (await fetch(`${url}/price`)).text()
const page = async ({ url }) => /<p>(.+?)<\/p>/.exec(await (await fetch(url)).text())[1]

/**
 * Returns the price once both processes show the same one. Next.js responds before it caches a value, so the second
 * process may compute its own at first. Prices are random, so equal prices prove that the cache is shared.
 */
async function sharedPrice(read) {
  for (let tries = 0; tries < 20; tries++) {
    const shown = await read(one)
    if ((await read(other)) === shown) return shown
  }
  throw new Error('the processes show different prices')
}

try {
  const old = [await sharedPrice(price), await sharedPrice(page)]
  const isNew = (shown) => !old.includes(shown)

  await fetch(`${one.url}/price`, { method: 'DELETE' })
  // The invalidating process sees the change immediately. Once it serves the new price, every process does.
  console.log(isNew(await price(one)), isNew(await price(other))) // → true true
  console.log(isNew(await page(one)), isNew(await page(other))) // → true true
  console.log(isNew(await sharedPrice(price)), isNew(await sharedPrice(page))) // → true true
} finally {
  one.server.kill()
  other.server.kill()
}
