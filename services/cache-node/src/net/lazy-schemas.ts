/**
 * Fastify's own compilers for the schemas of requests and replies, deferred until a route first uses its schema. Most
 * nodes serve only a few of their routes, and compiling all of them would be the slowest step of a node's start.
 */
import AjvCompiler from '@fastify/ajv-compiler'
import SerializerCompiler from '@fastify/fast-json-stringify-compiler'
import type { FastifyInstance, FastifySchemaCompiler, FastifySerializerCompiler } from 'fastify'

/**
 * The schemas are already type-checked, so Ajv does not validate them against the meta-schema, which is slow. `verbose`
 * adds the offending value and its schema to each error, for validation-errors.ts.
 */
const customOptions = { removeAdditional: false, coerceTypes: false, validateSchema: false, verbose: true }
const buildValidatorCompiler = AjvCompiler()
const compileSerializer = SerializerCompiler()()

export function compileSchemasLazily(app: FastifyInstance): void {
  app.setValidatorCompiler(lazyValidator)
  app.setSerializerCompiler(lazySerializer)
}

const lazyValidator: FastifySchemaCompiler<object> = (route) => {
  let validate: ReturnType<ReturnType<typeof buildValidatorCompiler>> | undefined
  return (data) => {
    validate ??= buildValidatorCompiler({}, { customOptions })(route)
    return validate(data) === true || { error: validate.errors ?? [] }
  }
}

const lazySerializer: FastifySerializerCompiler<object> = (route) => {
  let serialize: ((data: unknown) => string) | undefined
  return (data) => {
    serialize ??= compileSerializer({ httpStatus: '', ...route })
    return serialize(data)
  }
}
