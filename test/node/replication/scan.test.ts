import { RingholdError } from '@ringhold/sdk/protocol'
import { test } from 'tap'
import type { ScanPage } from '#node/replication/commands/scan.js'
import { dataParts } from '#node/replication/engine.js'
import type { ScanPosition } from '#node/replication/wire/messages.js'
import { SmallNet, type SmallNetOptions } from './small-net.ts'

const keyCount = 150

/** fleetWithKeys is a fleet that holds `key-0`, `key-1`, …, and one key of another prefix. */
function fleetWithKeys(names: readonly string[], options: SmallNetOptions = { parts: dataParts }): SmallNet {
  const net = new SmallNet(names, options)
  net.tell(net.all)
  net.run(40)
  for (let at = 0; at < keyCount; at++) net.node('a').set(`key-${at}`, 'v')
  net.node('a').set('other', 'v')
  net.run(20)
  return net
}

/** pageAt asks a node for the keys after a place, and lets time pass until they are there. */
function pageAt(net: SmallNet, node: string, from: ScanPosition): ScanPage | RingholdError {
  let page: ScanPage | RingholdError | undefined
  const { copies, moment } = net.node(node)
  const request = { cache: 'default', prefix: Buffer.from('key-'), from, keysMax: 20 }
  copies.scan(request, moment, (found) => {
    page = found
  })
  net.node(node).perform(copies.takeEffects())
  for (let ms = 0; page === undefined && ms < 5_000; ms++) net.run(1)
  if (page === undefined) throw new Error('no page came')
  return page
}

/** scan goes through all pages, each at the next node; `between` is called after each. */
function scan(net: SmallNet, at: readonly string[], between: (page: number) => void = () => {}): string[] {
  const keys: string[] = []
  let next: ScanPosition | undefined = { token: 0, after: undefined }
  for (let number = 0; next !== undefined && number < 2_000; number++) {
    const page = pageAt(net, at[number % at.length] as string, next)
    if (page instanceof RingholdError) throw page
    keys.push(...page.keys.map((key) => Buffer.from(key).toString()))
    next = page.next
    between(number)
  }
  return keys
}

const expected = Array.from({ length: keyCount }, (_, at) => `key-${at}`).sort()

test('every key comes once, whichever node is asked for the next page', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  t.strictSame(scan(net, ['a', 'b', 'c']).sort(), expected)
})

test('every key comes once while a node joins and another is killed', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  const keys = scan(net, ['a', 'b'], (page) => {
    if (page === 3) {
      net.add('d')
      net.tell(net.all)
    }
    if (page !== 6) return
    net.run(200)
    net.node('c').isDown = true
    net.later(100, () => net.tell({ ...net.all, c: 'dead' }, ['a', 'b', 'd']))
  })
  t.strictSame(keys.sort(), expected)
})

test('a node that does not know scans ends one with a clear error', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  const { copies, moment } = net.node('a')
  let page: ScanPage | RingholdError | undefined
  copies.scan(
    { cache: 'default', prefix: Buffer.from(''), from: { token: 0, after: undefined }, keysMax: 5 },
    moment,
    (found) => {
      page = found
    },
  )
  const error = new RingholdError('RINGHOLD_UNSUPPORTED')
  for (const effect of copies.takeEffects()) {
    if (effect.type === 'ask')
      copies.requestCompleted(effect.id, { type: 'reply', reply: { type: 'refused', error } }, moment)
  }
  t.match(page, { code: 'RINGHOLD_UNSUPPORTED' })
})
