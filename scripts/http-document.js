/**
 * Generates the responses to GET /openapi.json and GET /docs from the route schemas. This happens at build time, so
 * that a running node only reads two files and does not have to load the OpenAPI packages.
 *
 *       routes of the node ──► @fastify/swagger ──► dist/openapi.json ──► dist/docs.html
 */
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const node = fileURLToPath(new URL('../services/cache-node', import.meta.url))
const output = join(node, 'dist/docs.html')
const origins = [join(node, 'dist/.tsbuildinfo'), join(node, 'package.json'), fileURLToPath(import.meta.url)]

/**
 * Describes the path parameters as the values that a caller passes to a generated client, which encodes them itself.
 * The routes accept any string and check it afterwards, to return a specific code.
 */
const pathParameters = {
  cache: {
    type: 'string',
    pattern: '^[a-z0-9][a-z0-9_-]{0,63}$',
    description: 'The name of a cache, which need not exist yet.',
  },
  key: {
    type: 'string',
    minLength: 1,
    maxLength: 512,
    description:
      'The key: 1 to 512 bytes of UTF-8. Use a batch for the keys "." and "..", which most clients drop from a path.',
  },
  name: { type: 'string', minLength: 1, description: 'The name of a member.' },
  channel: {
    type: 'string',
    minLength: 1,
    maxLength: 1024,
    description: 'The name of a channel: 1 to 1,024 bytes of UTF-8.',
  },
  tags: { type: 'string', minLength: 1, description: 'One tag, as plain text.' },
}

/** The response headers that an error with a certain status can have on any route. */
const errorHeaders = {
  401: ['www-authenticate'],
  403: ['www-authenticate'],
  421: ['ringhold-ring'],
  429: ['retry-after'],
  502: ['retry-after'],
  503: ['retry-after', 'ringhold-ring'],
  504: ['retry-after'],
}

if (!existsSync(output) || origins.some((origin) => statSync(origin).mtimeMs >= statSync(output).mtimeMs)) {
  const document = await describe()
  writeFileSync(join(node, 'dist/openapi.json'), `${JSON.stringify(document)}\n`)
  writeFileSync(output, pageOf(document))
}

async function describe() {
  // Import these packages lazily, because the output is usually up to date.
  const [{ default: Fastify }, { default: swagger }, Type, facts] = await Promise.all([
    import('fastify'),
    import('@fastify/swagger'),
    import('typebox'),
    factsOfNode(),
  ])
  const app = Fastify({ ajv: { customOptions: { strict: false } }, exposeHeadRoutes: false })
  const { version } = JSON.parse(readFileSync(join(node, 'package.json'), 'utf8'))
  const headers = Object.entries(facts.responseHeaders).map(([name, { description, ...schema }]) => [
    name,
    { description, schema },
  ])
  await app.register(swagger, {
    exposeHeadRoutes: true,
    openapi: {
      openapi: '3.1.0',
      info: {
        title: 'Ringhold',
        version,
        description: 'Any node accepts requests for any key.',
        license: { name: 'MIT', identifier: 'MIT' },
      },
      components: {
        schemas: { Problem: forGenerators(Type.Object(facts.problemFields, { description: 'An error (RFC 9457).' })) },
        headers: Object.fromEntries(headers),
        securitySchemes: {
          token: {
            type: 'http',
            scheme: 'bearer',
            description: 'An access token. Required only if RINGHOLD_TOKENS is set.',
          },
        },
      },
      // The access token is optional, because a node may run without authentication.
      security: [{ token: [] }, {}],
    },
  })
  for (const { method, url, schema } of facts.routes) {
    app.route({ method, url, schema: requestSchemaOf({ url, schema }, facts), handler: () => {} })
  }
  await app.ready()
  const document = app.swagger()
  for (const route of facts.routes) {
    const operation = document.paths[route.url.replace(/:(\w+)/g, '{$1}')][route.method.toLowerCase()]
    if (route.schema.takes)
      operation.requestBody = { ...route.schema.takes, content: mediaOf(route.schema.takes.content) }
    operation.operationId = route.schema.operationId
    operation.responses = responsesOf(route, facts)
  }
  return JSON.parse(JSON.stringify(document), (name, value) => (name === 'schema' ? forGenerators(value) : value))
}

/**
 * Returns a schema that allows the same values, in the shapes from which client generators make working code.
 * `npm test -- contract` runs such code.
 */
function forGenerators(schema) {
  // A title is the wording of a validation error, which generators would turn into the name of a type.
  const { title: _title, anyOf, patternProperties, ...result } = schema
  // Without a format, generators choose 32 bits, which overflow for TTLs and leases, and round scores.
  if (schema.type === 'integer') result.format = 'int64'
  if (schema.type === 'number') result.format = 'double'
  if (schema.enum?.every((value) => typeof value === 'string')) result.type = 'string'
  if (schema.items) result.items = forGenerators(schema.items)
  if (schema.properties) result.properties = mapValues(schema.properties, forGenerators)
  // Generators ignore `patternProperties`, with which TypeBox describes a record.
  const others = patternProperties?.['^[\\s\\S]*$'] ?? schema.additionalProperties
  if (typeof others === 'object') result.additionalProperties = forGenerators(others)
  else if (patternProperties) result.patternProperties = patternProperties
  // A Java client would send an empty list or map for a field that is not set, and most commands refuse those.
  if (schema.additionalProperties === false) {
    for (const [name, field] of Object.entries(result.properties))
      if (['array', 'object'].includes(field.type) && !schema.required?.includes(name)) field['x-nullable'] = true
  }
  return anyOf === undefined ? result : { ...result, ...unionOf(anyOf.map(forGenerators)) }
}

/** Returns the keywords for a value that matches one of several schemas. */
function unionOf(schemas) {
  const ofType = (type) => schemas.find((schema) => schema.type === type)
  // Generators know this as a nullable field.
  if (ofType('null')) return { anyOf: schemas }
  // typescript-fetch does not compile a union of a list and a map. Generators skip `if`, and accept any value.
  const [list, map] = [ofType('array'), ofType('object')]
  // biome-ignore lint/suspicious/noThenProperty: this is a keyword of JSON Schema
  if (list && map) return { if: { type: 'array' }, then: list, else: map }
  const types = schemas.map(({ type }) => (type === 'integer' ? 'number' : type))
  // Of `anyOf`, typescript-fetch keeps only the objects, and reads every other value as {}. `oneOf` allows the same
  // values if no value can match two of the schemas.
  return new Set(types).size === types.length ? { oneOf: schemas } : { anyOf: schemas }
}

/** Returns the node's routes, and the parts of its code that describe what all routes share. */
async function factsOfNode() {
  const files = [
    'start-node',
    'listeners',
    'auth/authorizer',
    'http/keys/read',
    'http/keys/exchange',
    'http/header-schemas',
    'http/problem-schema',
  ]
  const modules = await Promise.all([
    import('pino'),
    import('@ringhold/sdk/internal/protocol'),
    ...files.map((file) => import(`../services/cache-node/dist/${file}.js`)),
  ])
  const facts = Object.assign({}, ...modules)
  const { clientListener, newNode, pino, keyUrl, readSchema, headSchema } = facts
  const { app } = clientListener(newNode({ logLevel: 'silent' }), pino({ level: 'silent' }))
  // The node handles GET and HEAD for keys before Fastify's router.
  const routes = [
    { method: 'GET', url: keyUrl, schema: readSchema },
    { method: 'HEAD', url: keyUrl, schema: headSchema },
  ]
  app.addHook('onRoute', ({ method, url, schema }) => {
    for (const each of [method].flat())
      routes.push({ method: each, url, schema: each === 'HEAD' ? headOf(schema) : schema })
  })
  await app.ready()
  await app.close()
  return { ...facts, routes }
}

/** Returns the schema of the HEAD route that Fastify derives from a GET route. */
function headOf({ operationId, summary, replies = /** @type {Record<number, object>} */ ({}), ...schema }) {
  // Only a GET can upgrade a connection.
  const { 101: _upgrade, ...others } = replies
  return {
    ...schema,
    replies: others,
    fields: 101 in replies ? {} : schema.fields,
    operationId: operationId && `${operationId}Head`,
    summary: `${summary} (headers only)`,
  }
}

/** Converts the request part of a route's schema to the form that @fastify/swagger expects. See http/schema.ts. */
function requestSchemaOf({ url, schema }, { keyUrl, openPaths, sharedFields }) {
  const { summary, description, fields, parsedQuery: querystring = schema.querystring } = schema
  const names = [...url.matchAll(/:(\w+)/g)].map(([, name]) => name)
  return {
    summary,
    description,
    // Generated clients have one module or class per tag.
    tags: [url.startsWith(keyUrl) ? 'keys' : (/^\/v1\/(caches(?=\/)|channels)/.exec(url)?.[1] ?? 'node')],
    params: { type: 'object', properties: Object.fromEntries(names.map((name) => [name, pathParameters[name]])) },
    ...(querystring && { querystring }),
    headers: { type: 'object', properties: { ...fields, ...sharedFields } },
    ...(openPaths.has(url) && { security: [] }),
  }
}

/** Returns the OpenAPI responses of a route: the ones that it declares, and the errors that it shares with others. */
function responsesOf({ method, url, schema }, { errorTable, openPaths }) {
  const { response = {}, replies = {}, errors = [] } = schema
  const shared = [
    ...[400, 408, 421, 431, 500, 503],
    ...(openPaths.has(url) ? [] : [401, 403]),
    ...(url.startsWith('/v1/caches/') ? [429, 501, 502, 504] : []),
    // Fastify checks the Content-Type of every request that can have a body.
    ...(method === 'GET' || method === 'HEAD' ? [] : [415]),
  ]
  const titlesOf = (status) =>
    Object.values(errorTable)
      .flatMap((error) => (error.status === status ? `${error.title}.` : []))
      .join(' ')
  const all = {
    ...Object.fromEntries([...shared, ...errors].map((status) => [status, { description: titlesOf(status) }])),
    ...mapValues(response, (body) => ({ description: 'Success.', content: { 'application/json': body } })),
    ...mapValues(replies, (reply) =>
      typeof reply === 'string' ? { description: 'Success.', content: { [reply]: { type: 'string' } } } : reply,
    ),
  }
  return mapValues(all, ({ description, content, headers = [] }, status) => {
    const body = status >= 400 ? { 'application/problem+json': { $ref: '#/components/schemas/Problem' } } : content
    const names = [...headers, ...(errorHeaders[status] ?? []), 'ringhold-warning', 'cache-control']
    return {
      description,
      headers: Object.fromEntries(names.map((name) => [name, { $ref: `#/components/headers/${name}` }])),
      ...(body && method !== 'HEAD' && { content: mediaOf(body) }),
    }
  })
}

function mediaOf(content) {
  return mapValues(content, (schema) => ({ schema }))
}

function mapValues(object, convert) {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, convert(value, name)]))
}

function pageOf({ info, paths, components }) {
  const operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods)
      .filter(([, { summary }]) => !summary.endsWith('(headers only)'))
      .map(([method, operation]) => operationOf(method.toUpperCase(), path, operation)),
  )
  const headers = Object.entries(components.headers).map(([name, { description }]) => [name, description])
  const segments = Object.entries(pathParameters).map(([name, { description }]) => [name, description])
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${textOf(info.title)} HTTP API</title>
<style>
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem }
details { border-top: 1px solid #8886; padding: .5rem 0 }
summary { cursor: pointer; overflow-wrap: anywhere }
code, pre { font-family: ui-monospace, monospace; font-size: .9em }
pre { overflow-x: auto; white-space: pre-wrap }
b { display: inline-block; min-width: 4.5em }
table { border-collapse: collapse }
td, th { text-align: left; vertical-align: top; padding: .2rem 1rem .2rem 0 }
</style>
<h1>${textOf(info.title)} HTTP API</h1>
<p>${textOf(info.description)} Machine-readable version: <a href="/openapi.json">openapi.json</a>, OpenAPI 3.1.</p>
<p>Every route accepts the headers traceparent and ringhold-fleet-id, and HEAD works wherever GET does, except for the event streams. Replies have a cache-control header, and can have ringhold-warning.</p>
${operations.join('\n')}
<h2>Path parameters</h2>
<p>In a URL, percent-encode each value as one path segment: <code>a/b</code> becomes <code>a%2Fb</code>. A generated client does that itself. In a URL that you write yourself, <code>{tags}</code> can also be several tags, each percent-encoded, with literal commas between them: <code>red,caf%C3%A9</code>.</p>
${tableOf(['parameter', ''], segments)}
<h2>Response headers</h2>
${tableOf(['header', ''], headers)}
<h2>Errors</h2>
<p>Each route lists its own errors; openapi.json also has the ones that routes share.</p>
${bodyOf('Body', { 'application/problem+json': { schema: components.schemas.Problem } })}
</html>
`
}

function operationOf(method, path, { summary, description = '', parameters = [], requestBody, responses }) {
  const inputs = parameters
    .filter(({ name, in: place }) => place !== 'path' && name !== 'traceparent' && name !== 'ringhold-fleet-id')
    .map(({ name, in: place, required, schema = {}, description = schema.description ?? '' }) => [
      name,
      place + (required ? ', required' : ''),
      [description, valuesOf(schema)].filter(Boolean).join(' '),
    ])
  const replies = Object.entries(responses)
    .filter(([status]) => Number(status) < 400 || ['404', '409', '412', '426'].includes(status))
    .map(([status, { description, headers, content = {} }]) => {
      const names = Object.keys(headers).filter((name) => name !== 'cache-control' && name !== 'ringhold-warning')
      return [status, Object.keys(content).join(', '), names.join(', '), description]
    })
  return `<details><summary><b>${method}</b> <code>${textOf(path)}</code> ${textOf(summary)}</summary>
<p>${textOf(description)}</p>${tableOf(['parameter', 'in', ''], inputs)}${bodyOf('Body', requestBody?.content)}${tableOf(['status', 'body', 'headers', ''], replies)}${bodyOf('Reply', responses[200]?.content)}</details>`
}

function valuesOf({ enum: values }) {
  return values ? `One of ${values.join(', ')}.` : ''
}

function bodyOf(title, content = {}) {
  const [type, { schema } = {}] = Object.entries(content)[0] ?? []
  if (type === undefined) return ''
  const text = type.endsWith('json') ? schemaTextOf(schema) : Object.keys(content).join(', ')
  return `<p>${title}</p><pre>${textOf(text)}</pre>`
}

/** Formats a schema like a TypeScript type, with one line for each field, and its description as a comment. */
function schemaTextOf(schema, indent = '') {
  const { type, enum: values, items, minimum, maximum, maxItems, pattern } = schema
  const union = schema.oneOf ?? schema.anyOf ?? (schema.else && [schema.else, schema.then])
  if (union !== undefined) return union.map((each) => schemaTextOf(each, indent)).join(' | ')
  if (values !== undefined || 'const' in schema)
    return (values ?? [schema.const]).map((value) => JSON.stringify(value)).join(' | ')
  if (type === 'object') return objectTextOf(schema, indent)
  const rules = Object.entries({ min: minimum, max: maximum ?? maxItems, pattern })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name} ${value}`)
  const name = type === 'array' ? `[${schemaTextOf(items, indent)}, …]` : (type ?? 'any')
  return rules.length === 0 ? name : `${name} (${rules.join(', ')})`
}

function objectTextOf({ properties = {}, required = [], patternProperties = {}, additionalProperties }, indent) {
  const others = [...Object.values(patternProperties), additionalProperties].filter((each) => typeof each === 'object')
  const lines = [
    ...Object.entries(properties).map(([name, field]) => [required.includes(name) ? name : `${name}?`, field]),
    ...others.map((field) => ['[name]', field]),
  ].map(([name, field]) => {
    const comment = field.description === undefined ? '' : `  // ${field.description}`
    return `${indent}  ${name}: ${schemaTextOf(field, `${indent}  `)}${comment}\n`
  })
  return lines.length === 0 ? 'object' : `{\n${lines.join('')}${indent}}`
}

function tableOf(titles, rows) {
  if (rows.length === 0) return ''
  // HTML allows omitting the end tags of rows and cells, which keeps the page small.
  const line = (cells, tag) => `<tr>${cells.map((cell) => `<${tag}>${textOf(cell)}`).join('')}`
  return `<table>${line(titles, 'th')}${rows.map((row) => line(row, 'td')).join('')}</table>`
}

function textOf(text) {
  return String(text).replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`)
}
