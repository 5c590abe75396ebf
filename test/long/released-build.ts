/** Builds a released version in a temporary folder, from the history of this repository. */
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { Test } from 'tap'

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../../..')

/** The commits of the released versions. */
export const releases = {
  /** Clients built from this commit are still supported, but its nodes are not. */
  first: '6f8e199c4fa4a20cf15e1390cc0365c36a127396',
  /** Version 0.1.0, the oldest whose nodes are supported as peers. */
  withTags: '1fa058695483d3f4c4ed16e3795f3906b02ec7c6',
}

/**
 * Builds a released version and returns its folder, which is removed after the test. Set the RELEASED environment
 * variable to use an existing build instead.
 */
export async function releasedBuild(t: Test, release: string = releases.withTags): Promise<string> {
  if (process.env.RELEASED) return process.env.RELEASED
  const cwd = await mkdtemp(join(tmpdir(), 'ringhold-released-'))
  t.teardown(() => rm(cwd, { recursive: true, force: true }))
  const git = (...words: string[]) => run('git', words, { cwd: root })
  // A shallow clone lacks the release commit, so fetch it if necessary.
  await git('cat-file', '-e', release).catch(() => git('fetch', '--depth=1', 'origin', release))
  const archive = join(cwd, 'release.tar')
  await git('archive', `--output=${archive}`, release)
  await run('tar', ['-xf', archive], { cwd })
  await run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd })
  await run('npm', ['run', 'build'], { cwd })
  return cwd
}
