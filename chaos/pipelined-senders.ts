/** Sends the requests of a load through the SDK or the Redis port. */
import { Ringhold, RingholdError } from '@ringhold/sdk'
import { Connection } from '#support/resp-connection.ts'
import type { Fleet } from './fleet.ts'
import { type RequestOutcome, type RequestSender, value } from './request-load.ts'

const sdkClients = 4
/** The most unanswered commands of a Redis connection, like `commandsQueueMaxLength` in node-redis. */
const redisQueueLength = 2_000

/** Connects SDK clients with the default options. */
export async function sdkSender(fleet: Fleet, keys: readonly string[]): Promise<RequestSender> {
  const clients = await Promise.all(Array.from({ length: sdkClients }, () => Ringhold.connect({ nodes: fleet.urls })))
  const outcomeOf = (error: unknown): RequestOutcome => {
    if (!(error instanceof RingholdError)) throw error
    if (error.code === 'RINGHOLD_QUEUE_FULL') return 'unsent'
    return error.code === 'RINGHOLD_OVERLOADED' ? 'refused' : 'unanswered'
  }
  return {
    send(action, random) {
      const [client, key] = [random.pick(clients), random.pick(keys)]
      return (action === 'read' ? client.get(key) : client.set(key, value)).then(() => 'served', outcomeOf)
    },
    close: () => Promise.all(clients.map((client) => client.close())),
  }
}

/** Opens one Redis connection to each node. The commands have no timeout. */
export async function redisSender(ports: readonly number[], keys: readonly string[]): Promise<RequestSender> {
  const clients = await Promise.all(ports.map(async (port) => ({ connection: await Connection.open(port), queued: 0 })))
  return {
    async send(action, random) {
      const [client, key] = [random.pick(clients), random.pick(keys)]
      if (client.queued >= redisQueueLength) return 'unsent'
      client.queued++
      const reply = await client.connection.send(...(action === 'read' ? ['GET', key] : ['SET', key, value]))
      client.queued--
      return String(reply).startsWith('-') ? 'refused' : 'served'
    },
    async close() {
      for (const { connection } of clients) connection.close()
    },
  }
}
