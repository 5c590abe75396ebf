import * as fc from 'fast-check'
import { applySteps, changedRanges, PatchWriter, patchedLength } from '#node/replication/patch.js'
import { test } from '#tap'
import { sampledRuns } from '../../sample.ts'

/** An edit keeps some bytes, skips some, and inserts others, again and again. */
const edit = fc.array(fc.tuple(fc.nat(40), fc.nat(12), fc.uint8Array({ maxLength: 12 })), { maxLength: 6 })

function stepOf(from: number, kept: number, inserted = 0): Buffer {
  return Buffer.from(new Uint32Array([from, kept, inserted]).buffer)
}

test('a series of edits becomes one patch, which gives the same bytes in place and as a copy', async (t) => {
  const property = fc.property(fc.uint8Array({ minLength: 60, maxLength: 120 }), fc.array(edit), (base, edits) => {
    let value = Buffer.from(base)
    let steps: Uint8Array = stepOf(0, base.length)
    for (const parts of edits) {
      const writer = new PatchWriter(steps)
      const pieces: Uint8Array[] = []
      let at = 0
      for (const [kept, skipped, inserted] of [...parts, [value.length, 0, new Uint8Array(0)] as const]) {
        const end = Math.min(value.length, at + kept)
        writer.keep(at, end)
        writer.insert(inserted.length).raw(inserted)
        pieces.push(value.subarray(at, end), inserted)
        at = Math.min(value.length, end + skipped)
      }
      steps = writer.finish()
      value = Buffer.concat(pieces)
    }
    const copied = new Uint8Array(patchedLength(steps, base.length) as number)
    applySteps(steps, base, copied)
    const inPlace = new Uint8Array(base.length + value.length)
    inPlace.set(base)
    const overwritten = inPlace.slice()
    applySteps(steps, inPlace, inPlace)
    const ranges = changedRanges(steps)
    for (let at = 0; at < ranges.length; at += 2)
      overwritten.set(value.subarray(ranges[at], ranges[at + 1]), ranges[at])
    return [copied, inPlace, overwritten].every((bytes) => value.equals(bytes.subarray(0, value.length)))
  })
  await t.resolves(fc.assert(property, { numRuns: sampledRuns(1_000) }))
})

test('steps that are cut off, overlap or reach beyond their base have no length', async (t) => {
  t.equal(patchedLength(Buffer.concat([stepOf(0, 4), stepOf(6, 4)]), 10), 8)
  const malformed = [
    stepOf(0, 4).subarray(1),
    stepOf(0, 4, 1),
    stepOf(7, 4),
    Buffer.concat([stepOf(0, 4), stepOf(3, 4)]),
  ]
  for (const steps of malformed) t.equal(patchedLength(steps, 10), undefined)
})
