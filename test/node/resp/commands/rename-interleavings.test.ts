/** Checks the endings of concurrent renames, for every order of their single-key commands. */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import tap, { test } from '#tap'
import type { Ending, Race } from './rename-races.ts'

const worker = new Worker(new URL('rename-races.ts', import.meta.url))
// A worker that has no request must not keep the process alive.
worker.unref()
tap.teardown(() => worker.terminate())

/** Returns an ending of the race that `isRight` rejects. */
async function wrongEndingOf(race: Race, isRight: (ending: Ending) => boolean): Promise<Ending | undefined> {
  worker.postMessage(race)
  const [endings] = (await once(worker, 'message')) as [Ending[]]
  if (endings.length === 0) throw new Error(`no order of the commands ends: ${titleOf(race)}`)
  return endings.find((ending) => !isRight(ending))
}

const titleOf = ({ keys, clients, attemptsMax }: Race): string =>
  `${clients.join(', ')} from ${JSON.stringify(keys)}, with an attempt limit of ${attemptsMax}`

test('concurrent RENAMEs never lose all keys', async (t) => {
  const starts = [{ x: '1' }, { x: '1', y: '1' }, { x: '1', y: '2' }]
  for (const [clients, limits] of [
    [
      ['xy', 'yx'],
      [1, 2, 3],
    ],
    [
      ['xy', 'yx', 'x'],
      [1, 2],
    ],
    [
      ['xy', 'xy', 'x'],
      [1, 2],
    ],
    [['xy', 'yz', 'zx'], [1]],
    [['xy', 'yx', 'xy'], [1]],
    [['xy', 'yx', 'xz'], [1]],
  ] as const)
    for (const attemptsMax of limits)
      for (const keys of clients[1] === 'yz' ? [...starts, { x: '1', y: '1', z: '1' }] : starts) {
        const race = { keys, clients, attemptsMax }
        t.equal(await wrongEndingOf(race, ({ values }) => Object.keys(values).length > 0), undefined, titleOf(race))
      }
})

test('a value goes to exactly one of two RENAMEs', async (t) => {
  // A rename needs its first attempt to learn that the destination exists.
  for (const attemptsMax of [2, 3])
    for (const keys of [{ x: '1' }, { x: '1', y: '2' }])
      for (const rival of ['xz', 'xy']) {
        const race = { keys, clients: ['xy', rival, 'x'], attemptsMax }
        const hasOneCopy = ({ values: { x, y, z }, moves }: Ending): boolean =>
          moves === 1 && x === undefined && (z === undefined ? y === '1' : z === '1' && y === keys.y)
        t.equal(await wrongEndingOf(race, hasOneCopy), undefined, titleOf(race))
      }
})
