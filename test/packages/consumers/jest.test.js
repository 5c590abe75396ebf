const { Ringhold } = require('@ringhold/sdk')

test('the SDK works with the default Jest configuration', async () => {
  const cache = await Ringhold.connect({ nodes: process.env.NODES })
  await cache.set('greeting', { text: 'hello' })
  // This call loads undici.
  await cache.count()
  expect(await cache.get('greeting')).toEqual({ text: 'hello' })
  await cache.close()
})
