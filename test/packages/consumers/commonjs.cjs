const { Ringhold, RingholdError } = require('@ringhold/sdk')

async function main() {
  const cache = await Ringhold.connect({ nodes: process.env.NODES })
  await cache.set('greeting', { text: 'hello' })
  // This call loads undici.
  await cache.count()
  const { text } = await cache.get('greeting')
  const error = await cache.set('', 1).catch((error) => error)
  console.log(error instanceof RingholdError ? text : error)
  await cache.close()
}

main()
