/**
 * Starts two nodes with the variables in its argument, on machines that have two IPv4 interfaces and an IPv6 one, and
 * prints a report. The folder /run/tls has a certificate for the name `cache.internal`.
 */
import { readFileSync } from 'node:fs'
import { Ringhold } from '#sdk/index.js'
import { openTokensFile } from '#support/open-tokens.ts'
import { patienceMs, until } from '#support/until.ts'
import { Bridge, cli, type Machine, type Variables } from './machines.ts'

export interface InterfacesReport {
  /** The first node's output. */
  readonly log: string
  /** The first node's exit code, if it has not started. */
  readonly exitCode?: number | string | undefined
  /** The URLs that the first node advertises. */
  readonly urls?: { readonly client: string; readonly peer: string }
  /** The number of copies of a write by the SDK. */
  readonly copies?: number | undefined
  readonly routing?: string
}

const variables: Variables = JSON.parse(process.argv[2] as string)
const addressesOf = (number: number) => [`10.1.0.${number}/24`, `10.2.0.${number}/24`, `fd00:3::${number}/64`]
const bridge = new Bridge(addressesOf(9))
const machines = await Promise.all([1, 2].map((number) => bridge.add(`replica-${number}`, addressesOf(number))))
bridge.publish(machines.map(({ addresses: [address = ''] }) => [address, 'cache.internal']))
await cli('certs /run/tls cache.internal')
const shared = {
  RINGHOLD_SEEDS: 'cache.internal:7101',
  RINGHOLD_SECRET: 'a-secret-of-enough-characters',
  RINGHOLD_TOKENS: openTokensFile,
}
for (const machine of machines) machine.start(['node', 'services/cache-node/dist/main.js'], { ...shared, ...variables })
process.stdout.write(JSON.stringify(await reportOn(machines[0] as Machine)), () => process.exit(0))

async function reportOn(first: Machine): Promise<InterfacesReport> {
  const readyLine = () => /^.*"msg":"ready".*\n/m.exec(first.log)?.[0]
  await until(() => readyLine() ?? !first.isRunning, 'the first node has started or exited')
  if (!first.isRunning) return { log: first.log, exitCode: first.endings[0] }
  const { urls } = JSON.parse(readyLine() as string)
  const client = await Ringhold.connect({
    nodes: `${new URL(urls.client).protocol}//cache.internal:7001`,
    tls: variables.RINGHOLD_TLS_CA ? { ca: readFileSync('/run/tls/ca.pem'), servername: 'cache.internal' } : undefined,
    timeoutMs: patienceMs,
  })
  const copies = await until(async () => {
    const result = await client.set('greeting', 'hello')
    return result.stored && result.copies === 2 ? result.copies : undefined
  }, 'a write reaches both nodes')
  return { log: first.log, urls, copies, routing: client.stats().routing }
}
