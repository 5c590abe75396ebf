/**
 * Shows the client and the node in one OpenTelemetry trace. The SDK publishes its calls on node:diagnostics_channel and
 * sends the trace context to the node. With `RINGHOLD_LOG_LEVEL=debug`, the node logs each traced command, and a
 * collector can turn that log line into a span.
 */
import { spawn } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { on } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { context, type Span, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { BasicTracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base'
import { type CommandTrace, Ringhold } from '@ringhold/sdk'

// Standard OpenTelemetry setup. A real application would export to its collector instead.
const exporter = new InMemorySpanExporter()
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
trace.setGlobalTracerProvider(new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }))

const tracer = trace.getTracer('ringhold')
const spans = new WeakMap<CommandTrace, Span>()

subscribe('tracing:ringhold:command:start', (message) => {
  const call = message as CommandTrace
  const attributes = { 'db.system.name': 'ringhold', 'db.namespace': call.cache, 'db.operation.name': call.command }
  const span = tracer.startSpan(`ringhold ${call.command}`, { kind: SpanKind.CLIENT, attributes })
  const { traceId, spanId, traceFlags } = span.spanContext()
  call.traceparent = `00-${traceId}-${spanId}-0${traceFlags}`
  spans.set(call, span)
})

subscribe('tracing:ringhold:command:asyncEnd', (message) => {
  const call = message as CommandTrace
  const span = spans.get(call)
  if (span === undefined) return
  span.setAttributes({ 'ringhold.outcome': call.outcome, 'error.type': call.code })
  if (call.error instanceof Error) span.recordException(call.error)
  // A call that failed open has a `code`, but no `error`.
  if (call.error !== undefined || call.code !== undefined) span.setStatus({ code: SpanStatusCode.ERROR })
  span.end()
})

// Start a dedicated node, so that this example can read its log.
const program = fileURLToPath(import.meta.resolve('@ringhold/cache-node/main'))
const settings = { RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '0', RINGHOLD_LOG_LEVEL: 'debug' }
const node = spawn(process.execPath, [program], { env: { ...process.env, ...settings } })
const log = on(createInterface({ input: node.stdout }), 'line')

/** Resolves with the node's next log entry that has the given message. */
async function logged(message: string) {
  for (;;) {
    const { done, value } = await log.next()
    if (done) throw new Error(`The node's log ended without the message "${message}"`)
    const entry = JSON.parse(value[0])
    if (entry.msg === message) return entry
  }
}

const { urls } = await logged('ready')
const client = await Ringhold.connect({ nodes: urls.client })
await tracer.startActiveSpan('GET /products', async (request) => {
  await client.get('product:1')
  request.end()
})

// Convert the log line into a span, as a collector would.
const { traceparent, command, time, ms } = await logged('command completed')
const [, traceId, spanId] = traceparent.split('-')
const parent = trace.setSpanContext(context.active(), { traceId, spanId, traceFlags: 1, isRemote: true })
tracer.startSpan(`node ${command}`, { kind: SpanKind.SERVER, startTime: time - ms }, parent).end(time)

await client.close()
node.kill()

const finished = exporter.getFinishedSpans()
console.log(finished.map(({ name }) => name).sort()) // → [ 'GET /products', 'node get', 'ringhold get' ]
console.log(finished[0]?.attributes['ringhold.outcome']) // → miss
console.log(new Set(finished.map((span) => span.spanContext().traceId)).size, 'trace') // → 1 trace
