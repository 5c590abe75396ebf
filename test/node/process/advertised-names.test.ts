import { test } from 'tap'
import { AdvertisedNames } from '#node/config/addresses.js'
import { addressesOf } from '#node/net/reachability.js'

const urls = { client: 'http://cache-1.example:7001', peer: 'http://10.0.0.1:7101' }

test('an advertised name that does not resolve causes a warning that names the variable to set', async (t) => {
  const logged: string[] = []
  let known: string[] | undefined = []
  const names = new AdvertisedNames({
    urls,
    logger: { warn: (text: string) => logged.push(text) },
    lookUp: async (host) => (host === '10.0.0.1' ? [host] : known),
  })
  await names.check()
  await names.check()
  t.match(names.warnings, [/cache-1\.example.* set RINGHOLD_URL /])
  t.equal(names.warnings.length, 1)
  t.same(logged, names.warnings, 'the warning is logged once')
  known = undefined
  await names.check()
  t.same(names.warnings, [], 'a resolver failure causes no warning')
})

test('an IP address from a URL resolves to itself', async (t) => {
  t.same(await addressesOf('[::1]'), ['::1'])
  t.same(await addressesOf('127.0.0.1'), ['127.0.0.1'])
})
