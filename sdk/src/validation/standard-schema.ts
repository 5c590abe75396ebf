/** The part of Standard Schema, version 1 (https://standardschema.dev), that the SDK uses. */
import { badOption } from '../protocol/bad-option.ts'

/** A schema of zod, valibot, ArkType or another library that implements Standard Schema. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** Throws RINGHOLD_BAD_OPTION unless the `schema` option is a Standard Schema. */
export function checkSchema(schema: unknown): asserts schema is StandardSchema {
  const standard = (schema as Partial<StandardSchema> | null)?.['~standard']
  if (standard?.version === 1 && typeof standard.validate === 'function') return
  throw badOption('`schema` must be a Standard Schema of version 1, such as a schema of zod, valibot or ArkType')
}

/** Describes the first issue with its path, and says how many others there are. */
export function summaryOf(issues: readonly SchemaIssue[]): string {
  const { message = 'invalid value', path = [] } = issues[0] ?? {}
  const names = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step))
  const first = names.length === 0 ? message : `${names.join('.')}: ${message}`
  return first.slice(0, 300) + (issues.length > 1 ? ` (and ${issues.length - 1} more)` : '')
}
