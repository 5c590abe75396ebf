/** Runs the manual's setup of OpenTelemetry with its real SDK, which exports the spans to a collector in this test. */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import t, { type Test, test } from '#tap'
import { root } from '../lockfiles/projects.ts'
import { FreshFolder } from './fresh-folder.ts'

/** A span in the JSON encoding of OTLP. */
interface Span {
  readonly name: string
  readonly kind: number
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
  readonly attributes: readonly { readonly key: string; readonly value: { readonly stringValue?: string } }[]
  readonly status: { readonly code?: number }
}
const [serverKind, clientKind, errorStatus] = [2, 3, 2]

const manual = readFileSync(join(root, 'docs/monitoring.md'), 'utf8')
const printed = (pattern: RegExp) => pattern.exec(manual)?.[0] ?? `the manual lacks ${pattern}`
const setup = printed(/^\/\/ tracing\.mjs\n.*?(?=^```)/ms)
const folder = await FreshFolder.with(t, 'opentelemetry')
writeFileSync(join(folder.path, 'tracing.mjs'), setup)
writeFileSync(join(folder.path, 'tracing.cjs'), setup.replace(/^import (.*) from (.*)$/gm, 'const $1 = require($2)'))

/** Runs a command, and returns the spans that it has exported. */
async function spansOf(t: Test, command: string): Promise<Span[]> {
  const spans: Span[] = []
  const collector = createServer(async (request, response) => {
    const { resourceSpans } = (await json(request)) as { resourceSpans: { scopeSpans: { spans: Span[] }[] }[] }
    spans.push(...resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap((scope) => scope.spans)))
    response.end('{}')
  })
  await once(collector.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => collector.close())
  await folder.run(command, {
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
    OTEL_METRICS_EXPORTER: 'none',
    OTEL_LOGS_EXPORTER: 'none',
  })
  return spans
}

const textOf = ({ attributes }: Span, name: string) => attributes.find(({ key }) => key === name)?.value.stringValue

test('the manual installs the packages of this test', async (t) => {
  const { dependencies } = JSON.parse(readFileSync(join(root, 'test/packages/opentelemetry/package.json'), 'utf8'))
  t.strictSame(
    printed(/(?<=^npm install )@opentelemetry.*/m)
      .split(' ')
      .sort(),
    Object.keys(dependencies).sort(),
  )
})

const commands = {
  'an ES module': printed(/^node .* app\.mjs/m),
  CommonJS: printed(/^node .* app\.cjs/m),
  'CommonJS, with the setup in CommonJS too': 'node --require ./tracing.cjs app.cjs',
}
for (const [format, command] of Object.entries(commands)) {
  test(`the calls of each request are children of its span, with their outcomes (${format})`, async (t) => {
    const spans = await spansOf(t, command)
    const requests = spans.filter(({ kind }) => kind === serverKind)
    t.equal(requests.length, 8)
    const calls = [
      ...['get default miss', 'set default', 'get default hit'],
      ...['limiter.consume default allowed', 'limiter.consume default denied', 'publish'],
      ...['count default', 'invalidateTag default'],
    ]
    for (const request of requests) {
      const children = spans.filter((span) => span.parentSpanId === request.spanId && span.traceId === request.traceId)
      const described = children.map((span) => {
        const result = textOf(span, span.status.code === errorStatus ? 'error.type' : 'ringhold.outcome')
        return result === undefined ? span.name : `${span.name} ${result}`
      })
      const failure = textOf(request, 'url.path') === '/failing' ? ['increment default RINGHOLD_NOT_A_NUMBER'] : []
      t.strictSame(described, [...calls, ...failure])
    }
    const others = spans.filter((span) => !requests.includes(span))
    t.strictSame(
      others.filter((span) => span.kind !== clientKind || textOf(span, 'db.system.name') !== 'ringhold'),
      [],
      "the client's own HTTP requests have no spans",
    )
    t.equal(others.length, 8 * calls.length + 4, 'no call is outside its request')
    t.notMatch(JSON.stringify(spans), /secret/)
  })
}
