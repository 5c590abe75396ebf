/**
 * A Fastify plugin that connects a client, exposes it as `fastify.ringhold`, and closes it when the application closes.
 *
 *      await fastify.register(ringholdPlugin, { nodes: 'http://127.0.0.1:7001' })
 */
import type { FastifyInstance, RegisterOptions } from 'fastify'
import { type EnvOptions, optionsFrom } from '../environment.ts'
import { Ringhold } from '../index.ts'
import { badOption } from '../protocol/bad-option.ts'
import { aClient, anyValue, checkedOptions, clientRules, connectionAdvice, type OptionTable } from './option-checks.ts'

declare module 'fastify' {
  interface FastifyInstance {
    ringhold: Ringhold
  }
}

/** The options of a new client. Without `nodes`, they are completed from the environment, as in `Ringhold.fromEnv`. */
export type RingholdPluginOptions = EnvOptions & {
  /** An existing client to use instead. The plugin neither connects nor closes it. */
  readonly client?: Ringhold | undefined
}

const optionTable: OptionTable = {
  subject: 'ringholdPlugin',
  // Fastify passes its own options for registering to the plugin too.
  rules: { client: aClient, ...clientRules, prefix: anyValue, logLevel: anyValue, logSerializers: anyValue },
  advice: {
    ...connectionAdvice,
    namespace: 'use `fastify.ringhold.cache(name)`',
    closeClient: 'close your `client` in an `onClose` hook',
  },
}

export async function ringholdPlugin(fastify: FastifyInstance, options: RingholdPluginOptions): Promise<void> {
  const checked: RingholdPluginOptions & RegisterOptions = checkedOptions(options, optionTable)
  const { prefix, logLevel, logSerializers, client: given, ...own } = checked
  const [unused] = given === undefined ? [] : Object.keys(own)
  if (unused !== undefined)
    throw badOption(`\`${unused}\` has no effect on an existing \`client\`; remove one of the two`)
  const { nodes } = own
  const client =
    given ?? (await Ringhold.connect(nodes === undefined ? optionsFrom(process.env, own) : { ...own, nodes }))
  const log = (error: Error) => fastify.log.warn(error)
  client.on('error', log)
  fastify.addHook('onClose', async () => {
    if (given === undefined) await client.close()
    else client.off('error', log)
  })
  fastify.decorate('ringhold', client)
}

// Disable Fastify's encapsulation, as fastify-plugin does, so that the decorator is visible to the whole application.
Object.assign(ringholdPlugin, {
  [Symbol.for('skip-override')]: true,
  [Symbol.for('fastify.display-name')]: '@ringhold/sdk',
  [Symbol.for('plugin-meta')]: { name: '@ringhold/sdk' },
})

export default ringholdPlugin
