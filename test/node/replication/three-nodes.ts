import { dataParts } from '#node/replication/data-parts.js'
import { type Answer, SmallNet, type SmallNetOptions } from './small-net.ts'

/** Starts nodes a, b and c, and stores 'old' under a key that a coordinates and b replicates. */
export function fleet(options: SmallNetOptions = {}) {
  const net = new SmallNet(['a', 'b', 'c'], { parts: dataParts, ...options })
  net.setView(net.all)
  net.run(1_500)
  const [a, b, c] = [net.node('a'), net.node('b'), net.node('c')]
  const key = net.keyOf('a', ['a', 'b'])
  a.set(key, 'old')
  net.run(10)
  return { net, a, b, c, key }
}

/** Returns the value of a hit, the type of any other outcome, or the code of an error. */
export function textOf(answer: Answer | undefined): string | undefined {
  if (answer === undefined || answer instanceof Error) return answer?.code
  return answer.outcome.type === 'hit' ? Buffer.from(answer.outcome.value).toString() : answer.outcome.type
}
