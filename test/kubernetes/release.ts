/** Operates a release of the chart on the current cluster. */
import { dirname } from 'node:path'
import { until } from '#support/until.ts'
import { stretched } from '../docker/machine-load.ts'
import { Shell } from '../docker/manual.ts'
import { chart, helm, helmPath } from '../helm/helm.ts'
import { type ClientOptions, underLoad } from './application.ts'
import { changeWithin, Namespace, waitOptions } from './kubectl.ts'
import type { Report } from './load.ts'

/** The release has the name that the docs give it, and so do its StatefulSet and its Service. */
export const name = 'ringhold'
export const nodePods = '--selector=app.kubernetes.io/name=ringhold-node'
export const localImage = 'image.repository=ringhold-node,image.tag=latest'
/** The SDK's default for `timeoutMs`. */
const defaultTimeoutMs = 2_000
/** Each of these checks starts a process in a pod. */
const slowly = { ...waitOptions, everyMs: 3_000 }

/** A release in a namespace of its own, and the shell of its operator. */
export class Release {
  readonly space: Namespace
  readonly shell: Shell

  constructor(namespace: string) {
    this.space = new Namespace(`${namespace}-${process.pid}`)
    const { name: NS } = this.space
    this.shell = new Shell({ NS, HELM_NAMESPACE: NS, PATH: `${dirname(helmPath)}:${process.env.PATH}` })
  }

  helm(...args: string[]): Promise<string> {
    return helm([...args, '--namespace', this.space.name])
  }

  upgrade(values: string): Promise<string> {
    return this.helm('upgrade', name, chart, '--reset-then-reuse-values', '--set', values)
  }

  /** Runs the command of the release's notes that matches a pattern. */
  async follow(pattern: RegExp): Promise<string> {
    const lines = (await this.helm('get', 'notes', name)).split('\n')
    return await this.shell.run(lines.find((line) => line.startsWith('  ') && pattern.test(line)))
  }

  /** Waits until the rollout has ended, exactly this many pods are left, and the doctor finds no problem. */
  async converged(nodes: number): Promise<void> {
    await this.space.run('rollout', 'status', `statefulset/${name}`, changeWithin)
    await until(async () => (await this.pods('metadata.name')).length === nodes, `${nodes} pods exist`, waitOptions)
    const wait = `echo "$RINGHOLD_TOKEN" | kubectl -n "$NS" exec -i ${name}-0 -- sh -c 'RINGHOLD_TOKEN=$(cat) ringhold wait ${nodes} --timeout 2m'`
    await this.shell.run(wait)
    await until(() => this.follow(/ringhold doctor/), 'the doctor finds no problem', slowly)
  }

  /** Returns a field of each node's pod. */
  async pods(path: string): Promise<string[]> {
    return (await this.space.run('get', 'pods', nodePods, `--output=jsonpath={.items[*].${path}}`)).split(' ')
  }

  /** Returns the generated secret and access tokens. */
  credentials(): Promise<string> {
    return this.space.run('get', 'secret', `${name}-secret`, `${name}-tokens`, '--output=jsonpath={.items[*].data}')
  }

  /** Returns the options of a client in the cluster, with the access token of the operator's shell. */
  async clientOptions(): Promise<ClientOptions> {
    const token = await this.shell.run('echo "$RINGHOLD_TOKEN"')
    return { nodes: `http://${name}:7001`, token, timeoutMs: Math.round(stretched(defaultTimeoutMs)) }
  }

  /** Applies a change while the test application is running. */
  async underLoad(change: () => Promise<unknown>): Promise<Report> {
    return await underLoad(this.space, await this.clientOptions(), change)
  }

  async remove(): Promise<void> {
    this.shell.remove()
    await this.space.delete()
  }
}
