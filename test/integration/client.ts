/**
 * The client of the integration tests. long/one-address.long.ts runs the tests again with ONE_ADDRESS set to a
 * transport. The client then reaches its nodes only through a load balancer with a path prefix.
 */
import { Ringhold as Client, type RingholdOptions } from '#sdk/index.js'
import { startBalancer } from './relays.ts'

const transport = process.env.ONE_ADDRESS as RingholdOptions['transport']
const balancer = transport === undefined ? undefined : await startBalancer()

/** The options of a test that needs a connection to a particular node. */
export const directOnly = { skip: balancer !== undefined && 'needs direct routing' }

/** The options of a test in which the node must keep lease requests waiting. Over POST, clients poll instead. */
export const streamOnly = { skip: transport === 'post' && 'needs a stream' }

function throughBalancer(options: RingholdOptions): RingholdOptions {
  if (balancer === undefined) return options
  const addressMap = ({ name }: { readonly name: string }) => `${balancer.url}/unreachable/${name}`
  return { transport, ...options, nodes: balancer.route([options.nodes].flat()), addressMap }
}

export class Ringhold extends Client {
  constructor(options: RingholdOptions) {
    super(throughBalancer(options))
  }

  static override connect(options: RingholdOptions): Promise<Client> {
    return Client.connect(throughBalancer(options))
  }
}
