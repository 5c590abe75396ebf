/** Operates a fleet of deploy/kubernetes on the current cluster, with the commands of its README. */
import { isOnRing, type TopologyMember } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { commandsOf, Shell } from '../docker/manual.ts'
import { changeWithin, Namespace, waitOptions } from './kubectl.ts'

const [install, doctor] = commandsOf('../deploy/kubernetes/README.md', 'Install')
/** Each of these checks starts a process in a pod. */
const slowly = { ...waitOptions, everyMs: 3_000 }

/** A fleet in a namespace of its own, and the shell of its operator. */
export class Manifests {
  readonly space: Namespace
  readonly shell: Shell

  constructor(namespace: string) {
    this.space = new Namespace(`${namespace}-${process.pid}`)
    this.shell = new Shell({ NS: this.space.name })
  }

  /** Creates the namespace, and makes it the current one of the shell. */
  async create(): Promise<void> {
    await this.space.create()
    await this.shell.run('kubectl() { command kubectl --namespace "$NS" "$@"; }')
  }

  async install(): Promise<void> {
    await this.shell.run(install)
  }

  async rolledOut(): Promise<void> {
    await this.space.run('rollout', 'status', 'statefulset/ringhold', changeWithin)
  }

  /** Waits until the rollout has ended, the ring has exactly this many pods, and the doctor finds no problem. */
  async converged(nodes: number): Promise<void> {
    await this.rolledOut()
    const pods = Array.from({ length: nodes }, (_, index) => `ringhold-${index}`)
    const areOnRing = async () => {
      const listed = await this.shell.run(doctor?.replace('doctor', 'members --json'))
      const { members } = JSON.parse(listed) as { members: TopologyMember[] }
      return String(members.filter(({ status }) => isOnRing(status)).map(({ name }) => name)) === String(pods)
    }
    await until(areOnRing, `${nodes} pods are on the ring`, slowly)
    await until(() => this.shell.run(doctor), 'the doctor finds no problem', slowly)
  }

  async remove(): Promise<void> {
    this.shell.remove()
    await this.space.delete()
  }
}
