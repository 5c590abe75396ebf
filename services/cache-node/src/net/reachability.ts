import { lookup } from 'node:dns/promises'

/** DNS error codes which mean that the name has no address, as opposed to the DNS server being unreachable. */
const noAddress = new Set(['ENOTFOUND', 'ENODATA'])

/** Resolves a host, written as in a URL, to all its IP addresses. Returns undefined if the DNS lookup itself failed. */
export async function addressesOf(host: string): Promise<string[] | undefined> {
  try {
    const found = await lookup(host.replace(/^\[|\]$/g, ''), { all: true })
    return found.map(({ address }) => address)
  } catch (error) {
    return noAddress.has((error as NodeJS.ErrnoException).code ?? '') ? [] : undefined
  }
}

/**
 * Returns whether a connection was refused, which is the only failure that immediately shows that a peer is not
 * running.
 */
export function isRefused(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') return true
  // Connecting to a host name with several addresses fails with an AggregateError that holds one error per address.
  return error instanceof AggregateError && error.errors.length > 0 && error.errors.every(isRefused)
}
