const { Ringhold } = require('@ringhold/sdk')

test('the SDK works with the default Jest configuration', async () => {
  const cache = await Ringhold.connect({ nodes: process.env.NODES })
  await cache.set('greeting', { text: 'hello' })
  // This call loads undici.
  await cache.count()
  expect(await cache.get('greeting')).toEqual({ text: 'hello' })
  // The later reads get copies of a hot value, which must belong to the test's realm.
  const row = { text: 'x'.repeat(300), parts: [{ at: new Date(0) }] }
  await cache.set('row', row)
  for (let read = 0; read < 200; read++) expect(await cache.get('row')).toStrictEqual(row)
  expect(cache.stats().hotValues.served).toBeGreaterThan(150)
  await cache.close()
})
