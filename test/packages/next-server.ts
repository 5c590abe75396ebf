/** Runs processes of Next.js for a test, and checks the pages that they serve. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { until } from '#support/until.ts'
import type { Test } from '#tap'

export interface NextCommand {
  /** The name of the process in the test's output. */
  readonly name: string
  readonly cwd: string
  /** The arguments for Node.js. */
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

export interface NextServer {
  readonly name: string
  /** Requests a path. `shown` is the text of the first paragraph or sitemap entry, or the status if it is not 200. */
  request(path: string, init?: RequestInit): Promise<NextReply>
  log(): string
  /** Returns undefined while the process runs. */
  exitCode(): number | undefined
  stop(): Promise<void>
}

interface NextReply {
  readonly status: number
  readonly shown: string
  readonly html: string
  readonly headers: Headers
  /** The state of the page in the cache, such as HIT or STALE. */
  readonly cache: string | null
}

export const polling = { everyMs: 50, withinMs: 30_000 }

/** Returns the path of the program `next` that is installed in a folder. */
export const nextIn = (project: string) => join(project, 'node_modules/next/dist/bin/next')

/** Starts a process that ends with the test. A test that fails prints the process's output. */
export function spawnNext(t: Test, { name, cwd, args, env }: NextCommand) {
  const child = spawn(process.execPath, args, {
    cwd,
    env: { PATH: process.env.PATH, NEXT_TELEMETRY_DISABLED: '1', ...env },
  })
  const closed = once(child, 'close')
  let log = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (log += text))
  async function stop() {
    // `next dev` must pass the signal on to its server.
    child.kill(args.includes('dev') ? 'SIGTERM' : 'SIGKILL')
    await closed
  }
  t.teardown(() => {
    if (!t.passing()) t.comment(`${name}: ${log}`)
    return stop()
  })
  return { closed, stop, log: () => log, exitCode: () => child.exitCode ?? undefined }
}

/** Starts a server, and waits until it listens at the address that it prints. */
export async function startServer(t: Test, command: NextCommand): Promise<NextServer> {
  const { name } = command
  const { log, stop, exitCode } = spawnNext(t, command)
  const listens = () => (log().includes('Ready in') ? /http:\/\/(localhost|127\.0\.0\.1):\d+(?=\s)/.exec(log()) : null)
  const [url] = await until(listens, `${name} listens`, { everyMs: 50 })
  async function request(path: string, init?: RequestInit): Promise<NextReply> {
    const reply = await fetch(url + path, init)
    const { status, headers } = reply
    const html = await reply.text()
    const shown = status === 200 ? (/<(?:p|loc)>(.*?)<\/(?:p|loc)>/.exec(html)?.[1] ?? '') : `${status}`
    return { status, shown, html, headers, cache: headers.get('x-nextjs-cache') }
  }
  return { name, request, log, exitCode, stop }
}

/** Returns checks that request a page from each of the current servers in turn. */
export function checksOf(t: Test, servers: () => readonly NextServer[]) {
  async function shows(path: string, expected: string, init?: RequestInit) {
    for (const { name, request } of servers())
      t.equal((await request(path, init)).shown, expected, `${name}: ${path} is ${expected}`)
  }
  return {
    shows,
    /**
     * Waits for a new response from the `awaited` servers, because Next.js responds before it has finished invalidating
     * or storing. All servers must then give that response.
     */
    async becomes(path: string, expected: string, awaited: readonly NextServer[] = servers().toReversed()) {
      for (const { name, request } of awaited)
        await until(async () => (await request(path)).shown === expected, `${name}: ${path} is ${expected}`, polling)
      await shows(path, expected)
    },
    async isCached(path: string) {
      for (const { name, request } of servers())
        await until(async () => (await request(path)).cache === 'HIT', `${name}: ${path} is a hit`, polling)
    },
  }
}
