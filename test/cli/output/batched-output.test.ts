import { Writable } from 'node:stream'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { BatchedOutput, batchChars } from '#cli/output/batched-output.js'
import { OutputEnded } from '#cli/output/terminal.js'
import { until } from '#support/until.ts'
import { test } from '#tap'

/** Returns an output whose stream completes each write only when the test calls `finish`. */
function slowOutput() {
  const writes: string[] = []
  let finish: (error?: Error) => void = () => {}
  const stream = new Writable({
    highWaterMark: 1,
    write(chunk, _encoding, done) {
      writes.push(String(chunk))
      finish = done
    },
  })
  return { output: new BatchedOutput(stream), writes, finish: (error?: Error) => finish(error) }
}

test('the lines of one event-loop iteration share a write, which needs no further line', async (t) => {
  const { output, writes } = slowOutput()
  for (const line of ['a\n', 'b\n', 'c\n']) await output.add(line)
  t.strictSame(await until(() => writes.length > 0 && writes, 'the batch is written'), ['a\nb\nc\n'])
})

test('a full batch is written at once, and later lines wait for a slow stream and keep their order', async (t) => {
  const { output, writes, finish } = slowOutput()
  const full = 'x'.repeat(batchChars)
  let accepted = 0
  for (const text of [full, 'a', 'b']) void output.add(text).then(() => accepted++)
  await nextIteration()
  t.strictSame([writes, accepted], [[full], 0])
  finish()
  await until(() => writes.length === 2, 'the second batch is written')
  finish()
  await output.flush()
  t.strictSame([writes, accepted], [[full, 'ab'], 3])
})

test('the failure of a write in the background rejects the next call', async (t) => {
  const { output, writes, finish } = slowOutput()
  await output.add('a')
  await until(() => writes.length > 0, 'the batch is written')
  finish(new Error('EPIPE'))
  const isEnded = (error: unknown) => error instanceof OutputEnded
  t.equal(await output.add('b').catch(isEnded), true)
  t.equal(await output.flush().catch(isEnded), true)
  t.strictSame(writes, ['a'])
})
