/**
 * A Fastify plugin that connects a client, exposes it as `fastify.ringhold`, and closes it when the application closes.
 *
 *      await fastify.register(ringholdPlugin, { nodes: 'http://127.0.0.1:7001' })
 */
import type { FastifyInstance } from 'fastify'
import { Ringhold } from '../index.ts'
import type { RingholdOptions } from '../options.ts'

declare module 'fastify' {
  interface FastifyInstance {
    ringhold: Ringhold
  }
}

export async function ringholdPlugin(fastify: FastifyInstance, options: RingholdOptions): Promise<void> {
  const { prefix: _, ...own } = options as RingholdOptions & { prefix?: string }
  const client = await Ringhold.connect(own)
  client.on('error', (error) => fastify.log.warn(error))
  fastify.decorate('ringhold', client)
  fastify.addHook('onClose', () => client.close())
}

// Disable Fastify's encapsulation, as fastify-plugin does, so that the decorator is visible to the whole application.
Object.assign(ringholdPlugin, {
  [Symbol.for('skip-override')]: true,
  [Symbol.for('fastify.display-name')]: '@ringhold/sdk',
})

export default ringholdPlugin
