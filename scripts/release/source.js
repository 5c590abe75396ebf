/** Identifies the source from which a release is built. */
import { createHash } from 'node:crypto'
import { outputOf } from './command.js'

/** Returns a digest of the commit and the uncommitted changes. With it, any one package tells two builds apart. */
export function buildId() {
  const git = (...words) => outputOf(['git', ...words], { maxBuffer: Number.POSITIVE_INFINITY }) ?? ''
  return createHash('sha256').update(git('rev-parse', 'HEAD')).update(git('diff', 'HEAD')).digest('hex')
}
