/**
 * A model of the StatefulSet in deploy/kubernetes. Its headless Service lists every pod that exists, ready or not, and
 * its controller proceeds only while all pods are ready.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { parse } from 'yaml'
import { patienceMs } from '#support/until.ts'
import { Bridge, type Machine, type NameRecord, type Variables } from './machines.ts'

export interface PodTemplate {
  /** The node's program, which stands for the image. */
  readonly program?: string
  readonly variables?: Variables
  /** Whether a firewall separates the new pods from those that exist when the rollout begins. */
  readonly isIsolated?: boolean
}

const { spec } = parse(readFileSync('deploy/kubernetes/stateful-set.yaml', 'utf8'))
const [container] = spec.template.spec.containers
const currentProgram = 'services/cache-node/dist/main.js'

export class StatefulSet {
  readonly bridge = new Bridge(['10.244.0.1/24'])
  /** The pods that exist, by ordinal. */
  readonly pods = new Map<number, Machine>()

  constructor() {
    if (container.envFrom) throw new Error('the model reads only `env`')
    const { RINGHOLD_SECRET_FILE = '', RINGHOLD_TOKENS = '' } = variablesOf('')
    for (const [path, text] of [
      [RINGHOLD_SECRET_FILE, 'a'.repeat(64)],
      [RINGHOLD_TOKENS, 'anonymous admin'],
    ] as const) {
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, text)
    }
  }

  pod(ordinal: number): Machine {
    return this.pods.get(ordinal) as Machine
  }

  /** Creates the missing pods in order, each when the previous one is ready. */
  async scaleTo(replicas: number, template: PodTemplate = {}): Promise<void> {
    for (let ordinal = 0; ordinal < replicas; ordinal++)
      if (!this.pods.has(ordinal) && !(await becomesReady(await this.create(ordinal, template), patienceMs)))
        throw new Error(`pod ${ordinal} is not ready: ${this.pod(ordinal).log}`)
  }

  /** Replaces the pods from the last to the first, and returns the ordinal of one that stays unready for `waitMs`. */
  async rollOut(template: PodTemplate, waitMs = patienceMs): Promise<number | undefined> {
    const old = [...this.pods.values()]
    for (let ordinal = old.length - 1; ordinal >= 0; ordinal--) {
      await this.delete(ordinal)
      const pod = await this.create(ordinal, template, template.isIsolated ? old : [])
      if (!(await becomesReady(pod, waitMs))) return ordinal
    }
    return undefined
  }

  async create(ordinal: number, template: PodTemplate = {}, blocked: readonly Machine[] = []): Promise<Machine> {
    const [name, address] = [`ringhold-${ordinal}`, `10.244.0.${this.bridge.machines.length + 2}`]
    const pod = await this.bridge.add(name, [`${address}/24`], [[address, name]])
    for (const other of blocked) {
      pod.block(other)
      other.block(pod)
    }
    this.pods.set(ordinal, pod)
    this.#publish()
    pod.start([process.execPath, template.program ?? currentProgram], { ...variablesOf(name), ...template.variables })
    return pod
  }

  /** Stops a pod gracefully, unless its host is dead, and removes it from the Service. */
  async delete(ordinal: number): Promise<void> {
    await this.pod(ordinal).stop('SIGTERM', 1_000 * spec.template.spec.terminationGracePeriodSeconds)
    this.pod(ordinal).unplug()
    this.pods.delete(ordinal)
    this.#publish()
  }

  /** Ends a pod as a power cut of its host would. The Service keeps listing it. */
  async loseHost(ordinal: number): Promise<void> {
    this.pod(ordinal).unplug()
    await this.pod(ordinal).stop('SIGKILL', patienceMs)
  }

  #publish(): void {
    const addresses = [...this.pods.values()].flatMap((pod) => pod.addresses)
    this.bridge.publish(addresses.map((address): NameRecord => [address, spec.serviceName]))
  }
}

/** Returns whether a node answers its readiness probe in time. Rejects if it exits. */
export async function becomesReady(node: Machine, withinMs: number): Promise<boolean> {
  const probe = async () => {
    const { status } = await fetch(`http://${node.addresses[0]}:7101${container.readinessProbe.httpGet.path}`)
    if (status !== 200) throw new Error(`status ${status}`)
  }
  try {
    await node.untilHealthy(probe, { everyMs: 200, withinMs })
    return true
  } catch (error) {
    if (!node.isRunning) throw error
    return false
  }
}

function variablesOf(podName: string): Variables {
  const fields: Variables = { 'metadata.name': podName, 'metadata.namespace': 'cache', 'spec.nodeName': podName }
  const variables: Record<string, string> = { KUBERNETES_SERVICE_HOST: '10.96.0.1' }
  for (const { name, value, valueFrom } of container.env)
    variables[name] =
      value?.replace(/\$\((\w+)\)/g, (_: string, other: string) => variables[other]) ??
      fields[valueFrom.fieldRef.fieldPath] ??
      ''
  // The model has no memory limit from which a node could derive this.
  return { ...variables, RINGHOLD_MEMORY: '64MiB' }
}
