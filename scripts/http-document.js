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
const origins = [join(node, 'dist/.tsbuildinfo'), fileURLToPath(import.meta.url)]

const problem = {
  type: 'object',
  description: 'An error (RFC 9457). Match on the code.',
  required: ['code', 'status', 'title'],
  properties: {
    code: { type: 'string', pattern: '^RINGHOLD_[A-Z_]+$' },
    status: { type: 'integer' },
    title: { type: 'string' },
    detail: { type: 'string' },
  },
}

if (!existsSync(output) || origins.some((origin) => statSync(origin).mtimeMs >= statSync(output).mtimeMs)) {
  const document = await describe()
  writeFileSync(join(node, 'dist/openapi.json'), `${JSON.stringify(document)}\n`)
  writeFileSync(output, pageOf(document))
}

async function describe() {
  // Import these packages lazily, because the output is usually up to date.
  const [{ default: Fastify }, { default: swagger }] = await Promise.all([
    import('fastify'),
    import('@fastify/swagger'),
  ])
  const app = Fastify({ ajv: { customOptions: { strict: false } }, exposeHeadRoutes: false })
  const { version } = JSON.parse(readFileSync(join(node, 'package.json'), 'utf8'))
  await app.register(swagger, {
    openapi: {
      openapi: '3.1.0',
      info: {
        title: 'Ringhold',
        version,
        description: 'Any node accepts requests for any key.',
        license: { name: 'MIT', identifier: 'MIT' },
      },
      components: {
        schemas: { Problem: problem },
        securitySchemes: {
          token: { type: 'http', scheme: 'bearer', description: 'Required only if RINGHOLD_TOKENS is set.' },
        },
      },
      // The access token is optional, because a node may run without authentication.
      security: [{ token: [] }, {}],
    },
    transform: ({ schema, url }) => ({ schema: describedOf(schema), url }),
  })
  for (const route of await routesOfNode()) app.route({ ...route, handler: () => {} })
  await app.ready()
  return withOwnReplies(app.swagger())
}

/** Returns the node's Fastify routes, plus GET and HEAD for keys, which the node handles before Fastify's router. */
async function routesOfNode() {
  const [{ newNode }, { clientListener }, { readSchema }, { keyUrl }, { pino }] = await Promise.all([
    import('../services/cache-node/dist/start-node.js'),
    import('../services/cache-node/dist/listeners.js'),
    import('../services/cache-node/dist/http/keys/read.js'),
    import('../services/cache-node/dist/http/keys/exchange.js'),
    import('pino'),
  ])
  const { app } = clientListener(newNode({ logLevel: 'silent' }), pino({ level: 'silent' }))
  const routes = ['GET', 'HEAD'].map((method) => ({ method, url: keyUrl, schema: readSchema }))
  app.addHook('onRoute', ({ method, url, schema }) => {
    for (const each of [method].flat()) if (each !== 'HEAD') routes.push({ method: each, url, schema })
  })
  await app.ready()
  await app.close()
  return routes
}

/**
 * Converts a route schema to the form that @fastify/swagger expects. Handlers parse headers and raw bodies themselves,
 * and document them in the custom properties `fields`, `takes` and `replies`.
 */
function describedOf(schema = {}) {
  const { fields = {}, takes, replies = {}, ...rest } = schema
  const headers = Object.entries(fields).map(([name, description]) => [name, { type: 'string', description }])
  return {
    ...rest,
    ...(headers.length > 0 && { headers: { type: 'object', properties: Object.fromEntries(headers) } }),
    ...(takes && { body: { content: { [takes]: { schema: {} } } } }),
    response: {
      ...Object.fromEntries(Object.entries(replies).map(([status, what]) => [status, replyOf(what)])),
      ...rest.response,
    },
  }
}

/** Builds an OpenAPI response from either a media type or, for a response without a body, a description. */
function replyOf(what) {
  const isMediaType = /^[\w*]+\/[^ ]+$/.test(what)
  return isMediaType
    ? { description: 'Done.', content: { [what]: { schema: {} } } }
    : { description: what, type: 'null' }
}

function withOwnReplies(document) {
  for (const operations of Object.values(document.paths)) {
    for (const operation of Object.values(operations)) {
      operation.responses.default = {
        description: 'An error.',
        content: { 'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } } },
      }
      for (const reply of Object.values(operation.responses))
        if (reply.description === 'Default Response') reply.description = 'Done.'
    }
  }
  return document
}

function pageOf({ info, paths }) {
  const operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => operationOf(method.toUpperCase(), path, operation)),
  )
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
${operations.join('\n')}
</html>
`
}

function operationOf(method, path, { summary = '', parameters = [], requestBody, responses }) {
  const inputs = parameters.map(
    ({ name, in: place, required, schema = {}, description = schema.description ?? '' }) => [
      name,
      place + (required ? ', required' : ''),
      [description, valuesOf(schema)].filter(Boolean).join(' '),
    ],
  )
  const replies = Object.entries(responses).map(([status, { description, content = {} }]) => {
    return [status, Object.keys(content).join(', '), description]
  })
  return `<details><summary><b>${method}</b> <code>${textOf(path)}</code> ${textOf(summary)}</summary>
${tableOf(['parameter', 'in', ''], inputs)}${bodyOf('Body', requestBody?.content)}${tableOf(['status', 'body', ''], replies)}${bodyOf('Reply', responses[200]?.content)}</details>`
}

function valuesOf({ enum: values }) {
  return values ? `One of ${values.join(', ')}.` : ''
}

function bodyOf(title, content = {}) {
  const [type, { schema } = {}] = Object.entries(content)[0] ?? []
  if (type === undefined) return ''
  const text = schema && Object.keys(schema).length > 0 ? JSON.stringify(schema, undefined, 2) : type
  return `<p>${title}</p><pre>${textOf(text)}</pre>`
}

function tableOf(titles, rows) {
  if (rows.length === 0) return ''
  const line = (cells, tag) => `<tr>${cells.map((cell) => `<${tag}>${textOf(cell)}</${tag}>`).join('')}</tr>`
  return `<table>${line(titles, 'th')}${rows.map((row) => line(row, 'td')).join('')}</table>`
}

function textOf(text) {
  return String(text).replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`)
}
