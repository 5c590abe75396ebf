/** The processes of an application with sessions behind a load balancer, and visitors who check their sessions. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { until } from '#support/until.ts'
import type { Test } from '#tap'

type Variables = Readonly<Record<string, string>>

interface Instance {
  readonly child: ChildProcess
  readonly port: number
  readonly variables: Variables
  inFlight: number
}

export interface Visitor {
  readonly user: string
  readonly cookie: string
  /** What `/me` must answer. */
  items: number
  isSignedIn: boolean
}

export class SessionSite {
  /** Describes each wrong answer. */
  readonly faults: string[] = []
  /** The number of saves that came after their session's logout. */
  lateSaves = 0
  readonly #t: Test
  readonly #file: string
  readonly #instances: Instance[] = []
  #logins = 0
  #turn = 0

  constructor(t: Test, file: string) {
    this.#t = t
    this.#file = file
  }

  async start(variables: Variables): Promise<void> {
    const env = { ...process.env, ...variables }
    const child = spawn(process.execPath, [this.#file], { env, stdio: ['ignore', 'pipe', 'inherit'] })
    this.#t.teardown(() => void child.kill())
    const [port] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')])
    if (child.exitCode !== null) throw new Error(`${this.#file} exited with ${child.exitCode}`)
    this.#instances.push({ child, port: Number(String(port)), variables, inFlight: 0 })
  }

  /** Stops the oldest process when it has answered its requests. */
  async stopOldest(): Promise<void> {
    const instance = this.#instances.shift() as Instance
    await until(() => instance.inFlight === 0, 'the old process has answered its requests')
    instance.child.kill()
    await once(instance.child, 'exit')
  }

  async login(): Promise<Visitor> {
    const user = `user-${++this.#logins}`
    const { cookie } = await this.#post(this.#next(), `/login/${user}`)
    return { user, cookie, items: 0, isSignedIn: true }
  }

  /** Reads a session, which also touches it, and records a wrong answer. */
  async check({ user, cookie, items, isSignedIn }: Visitor): Promise<void> {
    const instance = this.#next()
    const { body } = await this.#post(instance, '/me', cookie)
    const expected = isSignedIn ? `${user} has ${items}` : 'anonymous'
    const { STORE, SESSIONS_READ_FROM = STORE } = instance.variables
    if (body !== expected) this.faults.push(`"${body}" instead of "${expected}" from ${SESSIONS_READ_FROM} (${STORE})`)
  }

  async add(visitor: Visitor): Promise<void> {
    await this.#post(this.#next(), '/add', visitor.cookie)
    visitor.items++
  }

  async logout(visitor: Visitor): Promise<void> {
    await this.#post(this.#next(), '/logout', visitor.cookie)
    visitor.isSignedIn = false
  }

  /** Logs out between another request's read and its save, unless that request is on connect-redis alone. */
  async logoutDuringSave(visitor: Visitor): Promise<void> {
    const instance = this.#next()
    // Such a process undoes the logout without any move too.
    if (instance.variables.STORE === 'redis') return this.logout(visitor)
    await this.#post(instance, '/add', visitor.cookie, () => this.logout(visitor))
    this.lateSaves++
  }

  #next(): Instance {
    return this.#instances[this.#turn++ % this.#instances.length] as Instance
  }

  /** Sends a request. `meanwhile` runs between the headers of the response and the end of the request. */
  async #post(instance: Instance, path: string, cookie = '', meanwhile?: () => Promise<void>) {
    instance.inFlight++
    const sent = request({ host: '127.0.0.1', port: instance.port, method: 'POST', path, headers: { cookie } })
    if (meanwhile) sent.flushHeaders()
    else sent.end()
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    if (meanwhile) await meanwhile().then(() => sent.end())
    const body = await text(response)
    instance.inFlight--
    if (response.statusCode !== 200) this.faults.push(`${path} answered ${response.statusCode}`)
    return { body, cookie: response.headers['set-cookie']?.[0]?.split(';')[0] ?? '' }
  }
}
