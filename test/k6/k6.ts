import { Rate } from './metrics.ts'

const checks = new Rate('checks')

/** Replaces k6's `check`. It records each result in the `checks` metric and prints the failures. */
export function check<T>(value: T, sets: Readonly<Record<string, (value: T) => boolean>>): boolean {
  const failed = Object.entries(sets).filter(([, holds]) => {
    const isHeld = holds(value)
    checks.add(isHeld)
    return !isHeld
  })
  for (const [name] of failed) console.error(`✗ ${name}: ${JSON.stringify(value)}`)
  return failed.length === 0
}

export function group<T>(_name: string, run: () => T): T {
  return run()
}

export function sleep(seconds: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_000 * seconds)
}
