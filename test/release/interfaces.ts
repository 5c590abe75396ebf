/** Lists the HTTP routes, Redis commands and metrics of a running node. */
import { Connection, itemsOf } from '#support/resp-connection.ts'

export interface Metric {
  readonly type: string
  readonly labels: readonly string[]
}

interface Operation {
  readonly parameters?: readonly { readonly in: string; readonly name: string }[]
}

/** Returns each route of the node's OpenAPI document with its parameters, such as `query ack`. */
export async function routesOf(url: string): Promise<Record<string, readonly string[]>> {
  const reply = await fetch(`${url}/openapi.json`)
  const { paths } = (await reply.json()) as { paths: Record<string, Record<string, Operation>> }
  const routes = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, { parameters = [] }]) => [
      `${method.toUpperCase()} ${path}`,
      parameters.map((parameter) => `${parameter.in} ${parameter.name}`).sort(),
    ]),
  )
  return Object.fromEntries(routes)
}

/** Returns the names of the node's Redis commands and subcommands, such as `get` and `client|list`. */
export async function redisCommandsOf(port: number): Promise<string[]> {
  const connection = await Connection.open(port)
  try {
    const reply = await connection.send('COMMAND', 'LIST')
    if (typeof reply === 'string') throw new Error(`COMMAND LIST replied ${reply}`)
    return itemsOf(reply)
      .map((name) => String(name).slice(1))
      .sort()
  } finally {
    connection.close()
  }
}

/** Returns the type and the label names of each metric that the node reports. */
export async function metricsOf(url: string): Promise<Record<string, Metric>> {
  const text = await (await fetch(`${url}/metrics`)).text()
  const metrics = text.matchAll(/^# TYPE (\w+) (\w+)\n((?:[^#\n].*\n)*)/gm)
  const entries = Array.from(metrics, ([, name, type, samples = '']) => {
    const labels = new Set(samples.match(/(?<=[{,])\w+(?==")/g))
    return [name, { type, labels: [...labels].sort() }]
  })
  return Object.fromEntries(entries)
}
