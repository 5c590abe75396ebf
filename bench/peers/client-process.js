/**
 * Runs each benchmarked client in its own process, so that clients do not share a heap, an event loop or optimized
 * code.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'

export class ClientProcess {
  #child
  #servers

  constructor({ name, isForWrites }, child, servers) {
    this.name = name
    this.isForWrites = isForWrites
    this.#child = child
    this.#servers = servers
  }

  static async start(contestant, servers) {
    const child = fork(new URL('./client.js', import.meta.url), [contestant.name, servers.ports.join(',')])
    process.on('exit', () => child.kill('SIGKILL'))
    const client = new ClientProcess(contestant, child, servers)
    await client.#reply()
    return client
  }

  /**
   * Warms up and measures one scenario. Latency is measured in the client, and CPU time in both the client and the
   * servers.
   */
  async run(scenario, { warmMs, runMs }) {
    await this.#ask({ ...scenario, runMs: warmMs })
    const serverBeforeMs = this.#servers.cpuMs()
    const result = await this.#ask({ ...scenario, runMs })
    const serverMs = this.#servers.cpuMs() - serverBeforeMs
    return { ...result, serverUs: (serverMs * 1_000) / result.operations }
  }

  async stop() {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    this.#child.kill('SIGKILL')
    await once(this.#child, 'exit')
  }

  #ask(message) {
    this.#child.send(message)
    return this.#reply()
  }

  #reply() {
    return new Promise((resolve, reject) => {
      const onExit = (code) => reject(new Error(`${this.name} exited with code ${code}`))
      this.#child.once('exit', onExit)
      this.#child.once('message', (message) => {
        this.#child.off('exit', onExit)
        resolve(message)
      })
    })
  }
}
