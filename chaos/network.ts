/**
 * A virtual network for injecting partitions and packet loss on one machine. Each node has its own network namespace,
 * and one bridge connects them.
 *
 *       this process ── bridge 10.77.N.254 ─┬─ node-1  10.77.N.1      firewall rules live in the receiving node's
 *                                           ├─ node-2  10.77.N.2      namespace and are deleted with it
 *                                           └─ …
 *
 * Requires root, `ip` and `iptables`. Packets between partitioned nodes are dropped silently, as on a broken link.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

const run = promisify(execFile)
const hostsMax = 32
/** Maximum number of concurrent networks on one machine. A network's number is the third octet of its addresses. */
const numbers = 250

export class Network {
  static #made = 0
  readonly #number: number
  readonly #namespaces: string[] = []

  private constructor(number: number) {
    this.#number = number
  }

  /** Creates a network for `hosts` nodes. */
  static async create(hosts: number): Promise<Network> {
    if (hosts > hostsMax) throw new TypeError(`a network supports at most ${hostsMax} hosts, got ${hosts}`)
    let network: Network | undefined
    try {
      network = await Network.#claim()
      await network.#open(hosts)
      return network
    } catch (cause) {
      await network?.remove()
      throw new Error('could not create a virtual network, which requires root, ip and iptables', { cause })
    }
  }

  /** Reserves a free network number by creating its bridge. Only one process can create a bridge with a given name. */
  static async #claim(): Promise<Network> {
    for (let tried = 0; tried < numbers; tried++) {
      // Use a new number each time, because the kernel releases the previous network's interface names with a delay.
      const network = new Network(1 + ((process.pid + Network.#made++) % numbers))
      try {
        await run('ip', ['link', 'add', network.#bridge, 'type', 'bridge'])
        return network
      } catch (error) {
        if (!String(error).includes('File exists')) throw error
      }
    }
    throw new Error(`all ${numbers} network numbers are in use`)
  }

  hostOf(index: number): string {
    return `10.77.${this.#number}.${index + 1}`
  }

  namespaceOf(index: number): string {
    return `rh${this.#number}-${index + 1}`
  }

  /** An address in this network that is not assigned to any host. */
  get unusedAddress(): string {
    return `10.77.${this.#number}.200`
  }

  /** Partitions two groups of nodes by dropping all packets between them, in both directions. */
  async partition(side: readonly number[], otherSide: readonly number[]): Promise<void> {
    await Promise.all([this.#block(side, otherSide), this.#block(otherSide, side)])
  }

  /** Randomly drops the given fraction of the packets that each node receives from other nodes. */
  async dropPackets(share: number): Promise<void> {
    const subnet = `10.77.${this.#number}.0/27`
    const rule = [
      '-A',
      'INPUT',
      '-s',
      subnet,
      '-m',
      'statistic',
      '--mode',
      'random',
      '--probability',
      `${share}`,
      '-j',
      'DROP',
    ]
    await Promise.all(this.#namespaces.map((name) => inside(name, ['iptables', '-w', ...rule])))
  }

  /** Removes all partitions and packet loss. */
  async heal(): Promise<void> {
    await Promise.all(this.#namespaces.map((name) => inside(name, ['iptables', '-w', '-F', 'INPUT'])))
  }

  async remove(): Promise<void> {
    for (const name of this.#namespaces) await run('ip', ['netns', 'del', name]).catch(() => undefined)
    await run('iptables', ['-w', '-D', 'FORWARD', ...this.#forwardRule]).catch(() => undefined)
    await run('ip', ['link', 'del', this.#bridge]).catch(() => undefined)
  }

  get #bridge(): string {
    return `rhbr${this.#number}`
  }

  get #forwardRule(): string[] {
    return ['-i', this.#bridge, '-o', this.#bridge, '-j', 'ACCEPT']
  }

  async #block(receivers: readonly number[], senders: readonly number[]): Promise<void> {
    for (const receiver of receivers) {
      for (const sender of senders) {
        const rule = ['-A', 'INPUT', '-s', this.hostOf(sender), '-j', 'DROP']
        await inside(this.namespaceOf(receiver), ['iptables', '-w', ...rule])
      }
    }
  }

  async #open(hosts: number): Promise<void> {
    await run('ip', ['addr', 'add', `10.77.${this.#number}.254/24`, 'dev', this.#bridge])
    await run('ip', ['link', 'set', this.#bridge, 'up'])
    // Container engines set the FORWARD policy to DROP, which also affects this bridge if bridged traffic is filtered.
    await run('iptables', ['-w', '-I', 'FORWARD', ...this.#forwardRule])
    for (let index = 0; index < hosts; index++) await this.#addHost(index)
  }

  async #addHost(index: number): Promise<void> {
    const namespace = this.namespaceOf(index)
    const outer = `rhv${this.#number}-${index + 1}`
    await run('ip', ['netns', 'add', namespace])
    this.#namespaces.push(namespace)
    await run('ip', ['link', 'add', outer, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace])
    await run('ip', ['link', 'set', outer, 'master', this.#bridge, 'up'])
    await inside(namespace, ['ip', 'addr', 'add', `${this.hostOf(index)}/24`, 'dev', 'eth0'])
    await inside(namespace, ['ip', 'link', 'set', 'eth0', 'up'])
    await inside(namespace, ['ip', 'link', 'set', 'lo', 'up'])
  }
}

async function inside(namespace: string, words: readonly string[]): Promise<void> {
  await run('ip', ['netns', 'exec', namespace, ...words])
}
