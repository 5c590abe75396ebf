const { randomUUID } = require('node:crypto')
const { once } = require('node:events')

/** Serves eight concurrent requests, of which every second one fails. The first one makes the client connect. */
module.exports = async function serveVisitors(createServer, Ringhold) {
  const client = new Ringhold({ nodes: process.env.NODES, timeoutMs: 60_000, connectTimeoutMs: 60_000 })
  const limiter = client.limiter('visits', { limit: 1, periodMs: 3_600_000 })
  const server = createServer(async ({ url }, response) => {
    const key = `secret:${randomUUID()}`
    await client.get(key)
    await client.set(key, 'text')
    await client.getOrSet(key, () => 'unused')
    await limiter.consume(key)
    await limiter.consume(key)
    await client.publish(key, 1)
    await client.count({ prefix: key })
    await client.invalidateTag(key)
    if (url === '/failing') await client.increment(key).catch(() => {})
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const visit = (at) => fetch(`http://127.0.0.1:${server.address().port}/${at % 2 ? 'failing' : 'working'}`)
  await Promise.all(Array.from({ length: 8 }, (_, at) => visit(at)))
  server.close()
  await client.close()
}
