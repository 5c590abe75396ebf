/**
 * Finds a node's own address in the range of RINGHOLD_ADVERTISE_SUBNET, so that nodes with the same variables advertise
 * different addresses.
 */
import { BlockList, isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { TemporaryConfigError } from './start-failures.ts'
import { withoutCredentials } from './values.ts'

/** Matches loopback and link-local addresses, which other machines cannot use. */
const localAddress = /^(127\.|169\.254\.|::1$|fe[89ab][\da-f]:)/i

/** Throws RINGHOLD_BAD_CONFIG unless `subnet` is one range in CIDR notation that a listener on `host` can serve. */
export function checkSubnet(subnet: string, host: string): void {
  if (rangeOf(subnet).family === 'ipv6' && host === '0.0.0.0')
    throw badSubnet(subnet, 'is an IPv6 range, but RINGHOLD_HOST=0.0.0.0 accepts only IPv4; set RINGHOLD_HOST=::')
}

/**
 * Returns the machine's addresses in a range, in the order of its interfaces. Throws if there is none. That error is
 * temporary, because an interface may get its address later.
 */
export function addressesIn(subnet: string, own = ownAddresses()): [string, ...string[]] {
  const { family, list } = rangeOf(subnet)
  const usable = own.filter((address) => !localAddress.test(address))
  // A BlockList would also find an IPv4 address in an IPv6 range such as ::/0.
  const [first, ...others] = usable.filter((address) => `ipv${isIP(address)}` === family && list.check(address, family))
  if (first !== undefined) return [first, ...others]
  throw new TemporaryConfigError(
    `RINGHOLD_ADVERTISE_SUBNET=${subnet} contains none of this machine's addresses (${usable.join(', ') || 'none found'}; loopback and link-local ones do not count): correct the range, or start again when the network is up`,
  )
}

function rangeOf(subnet: string): { readonly family: 'ipv4' | 'ipv6'; readonly list: BlockList } {
  const [, address = '', bits] = /^([\da-f.:]+)\/(\d{1,3})$/i.exec(subnet) ?? []
  const version = isIP(address)
  if (version === 0 || Number(bits) > (version === 4 ? 32 : 128))
    throw badSubnet(subnet, 'is not an address range; use one range in CIDR notation, such as 10.0.0.0/16 or fdaa::/16')
  const family = version === 4 ? 'ipv4' : 'ipv6'
  const list = new BlockList()
  list.addSubnet(address, Number(bits), family)
  return { family, list }
}

function ownAddresses(): string[] {
  try {
    const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? [])
    return all.filter(({ internal }) => !internal).map(({ address }) => address)
  } catch {
    // A sandbox may forbid listing the network interfaces.
    return []
  }
}

function badSubnet(subnet: string, problem: string): RingholdError {
  const detail = `RINGHOLD_ADVERTISE_SUBNET=${withoutCredentials(subnet)} ${problem}`
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail })
}
