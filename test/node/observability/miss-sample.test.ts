import { MissSample, Stratum, sampledKeyBytesMax, sampledMissesMax } from '#node/observability/miss-sample.js'
import { test } from '#tap'

const keyOf = (text) => ({ bytes: Buffer.from(`<${text}>`), from: 1, to: 1 + text.length })
const textOf = ({ bytes, from, to }) => Buffer.from(bytes.subarray(from, to)).toString()
const weightOf = (misses) => misses.reduce((sum, { weight }) => sum + weight, 0)

test('every miss is kept with its reason and the start of its key, until the sample is full', async (t) => {
  const sample = new MissSample()
  const stratum = new Stratum('c', 0)
  const reasons = ['evicted', 'expired', 'deleted', 'never']
  const added = Array.from({ length: sampledMissesMax - 1 }, (_, at) => [
    `${at}:`.padEnd(at % 200, 'x'),
    reasons[at % 4],
  ])
  for (const [text, reason] of added) sample.add(stratum, keyOf(text), reason)
  t.equal(
    sample
      .missesOf('c')
      .map((miss) => [textOf(miss), miss.reason, miss.weight])
      .join(),
    added.map(([text, reason]) => [text.slice(0, sampledKeyBytesMax), reason, 1]).join(),
  )
  t.strictSame(sample.missesOf('other'), [])
})

test('ten million misses leave a bounded and fair sample, also of a quiet period and a quiet cache', async (t) => {
  const sample = new MissSample()
  const [calm, burst, quiet] = [new Stratum('busy', 0), new Stratum('busy', 1), new Stratum('quiet', 1)]
  const [early, rare, common] = ['early', 'rare', 'common'].map(keyOf)
  for (let at = 0; at < 300; at++) sample.add(calm, early, 'deleted')
  for (let at = 0; at < 10_000_000; at++) {
    // A fixed cycle would mislead a sample of every nth miss.
    sample.add(burst, at % 4 === 0 ? rare : common, at % 4 === 0 ? 'expired' : 'never')
    if (at % 50_000 === 0) sample.add(quiet, rare, 'evicted')
  }
  const busy = sample.missesOf('busy')
  t.ok(busy.length > 2_000 && busy.length <= sampledMissesMax, `${busy.length} samples`)
  t.ok(busy[0].bytes.length <= 2 ** 20)
  t.ok(Math.abs(weightOf(busy) / 10_000_000 - 1) < 0.1)
  const byKey = Map.groupBy(busy, (miss) => `${textOf(miss)} ${miss.reason}`)
  t.strictSame([...byKey.keys()].sort(), ['common never', 'early deleted', 'rare expired'])
  t.ok(Math.abs(weightOf(byKey.get('rare expired')) / weightOf(busy) - 0.25) < 0.03)
  t.strictSame([byKey.get('early deleted').length, sample.missesOf('quiet').length], [300, 200])
  sample.drop(({ period }) => period === 1)
  t.strictSame([sample.missesOf('busy').length, sample.missesOf('quiet').length], [300, 0])
})

test('with more strata than slots, the sample stays bounded', async (t) => {
  const sample = new MissSample()
  for (let period = 0; period < 3 * sampledMissesMax; period++)
    sample.add(new Stratum('c', period), keyOf('k'), 'never')
  const { length } = sample.missesOf('c')
  t.ok(length > sampledMissesMax / 4 && length <= sampledMissesMax)
})
