import { SingleBar } from 'cli-progress'
import type { Context } from '../context.ts'

/** Starts a progress bar on stderr. Returns undefined with `--json`, or if stderr is not a terminal. */
export function progressBar({ format, terminal }: Context, total: number): SingleBar | undefined {
  const { stderr } = terminal
  if (format === 'json' || !('isTTY' in stderr) || stderr.isTTY !== true) return undefined
  const bar = new SingleBar({
    format: '{bar} {value}/{total}',
    stream: stderr as NodeJS.WriteStream,
    clearOnComplete: true,
  })
  bar.start(total, 0)
  return bar
}
