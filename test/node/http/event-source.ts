/** Subscribes over HTTP, and parses the events as the HTML standard prescribes. */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { until } from '#support/until.ts'
import type { Test } from '#tap'

export interface HttpSubscriber {
  readonly reply: IncomingMessage
  /** The type and the parsed data of each event so far. */
  readonly events: (readonly [type: string, data: Record<string, unknown>])[]
  /** The body so far. */
  text: string
  isEnded: boolean
  /** Waits until this many events have arrived, and returns all. */
  received(count: number): Promise<HttpSubscriber['events']>
}

/** Resolves when the response has started. The connection closes when the test ends. */
export async function subscribeOverHttp(
  t: Pick<Test, 'teardown'>,
  url: string,
  headers: Record<string, string> = {},
): Promise<HttpSubscriber> {
  const request = get(url, { headers, agent: false })
  t.teardown(() => void request.destroy())
  const [reply] = (await once(request, 'response')) as [IncomingMessage]
  request.on('error', () => {})
  const events: HttpSubscriber['events'] = []
  const received = (count: number) =>
    until(() => (events.length >= count ? events : undefined), `${count} events have arrived`)
  const subscriber = { reply, events, text: '', isEnded: false, received }
  let [rest, type, data] = ['', 'message', [] as string[]]
  reply.setEncoding('utf8').on('data', (chunk: string) => {
    subscriber.text += chunk
    const lines = (rest + chunk).split(/\r\n|\r|\n/)
    rest = lines.pop() as string
    for (const line of lines) {
      if (line.startsWith('event: ')) type = line.slice(7)
      else if (line.startsWith('data: ')) data.push(line.slice(6))
      else if (line === '') {
        if (data.length > 0) events.push([type, JSON.parse(data.join('\n'))])
        ;[type, data] = ['message', []]
      }
    }
  })
  reply
    .on('error', () => {})
    .on('close', () => {
      subscriber.isEnded = true
    })
  return subscriber
}
