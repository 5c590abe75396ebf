/** Checks that a node whose clients have gone has returned everything that they borrowed. */
import { until } from './until.ts'

/** The fields of a node's statistics that show what is borrowed. */
export interface Balances {
  readonly accounts: Readonly<Record<string, { readonly bytes: number; readonly waiting: number }>>
  readonly borrowedBytes: number
}

/** Returns a description of each loan. The retained account is left out, because it keeps replies for retries. */
export function loansOf({ accounts, borrowedBytes }: Balances): string[] {
  const loans = Object.entries(accounts).flatMap(([name, { bytes, waiting }]) =>
    name === 'retained' || (bytes === 0 && waiting === 0) ? [] : `${name}: ${bytes} bytes, ${waiting} waiting`,
  )
  return borrowedBytes === 0 ? loans : [...loans, `pool: ${borrowedBytes} bytes`]
}

/** Resolves with the loans that remain after `withinMs`, or as soon as there are none. */
export async function leaksOf(loans: () => string[] | Promise<string[]>, withinMs = 30_000): Promise<string[]> {
  let last = ['the statistics could not be read']
  const isReturned = async () => {
    last = await loans()
    return last.length === 0
  }
  await until(isReturned, 'everything borrowed has returned', { withinMs }).catch(() => {})
  return last
}
