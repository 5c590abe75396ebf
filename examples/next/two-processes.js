/** Two processes of the application have one cache, and what one of them invalidates, the other makes anew. */
import { spawn } from 'node:child_process'

/** start resolves with the process and its URL, which it prints when it listens. */
function start() {
  const server = spawn('node_modules/.bin/next', ['start', '--hostname', '127.0.0.1', '--port', '0'])
  return new Promise((resolve, reject) => {
    server.once('exit', (code) => reject(new Error(`next start ended with ${code}`)))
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

/** Next.js answers before it has stored what it made, so the other process may make its own once. Unshared prices are never equal. */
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
  // The process that invalidates knows it at once, and by the time that it shows it, all do.
  console.log(isNew(await price(one)), isNew(await price(other))) // → true true
  console.log(isNew(await page(one)), isNew(await page(other))) // → true true
  console.log(isNew(await sharedPrice(price)), isNew(await sharedPrice(page))) // → true true
} finally {
  one.server.kill()
  other.server.kill()
}
