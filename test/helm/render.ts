/** Renders the chart, and gives access to the resulting objects. */
import { parseAllDocuments, stringify } from 'yaml'
import { chart, helm } from './helm.ts'

// biome-ignore lint/suspicious/noExplicitAny: Kubernetes objects have no types here, and a wrong path fails the test.
export type Yaml = Record<string, any>

export interface RenderOptions {
  /** Default: `ringhold`, which gives the objects the names that they have in deploy/kubernetes. */
  readonly release?: string
  readonly args?: readonly string[]
  /** The chart's folder. Default: deploy/helm. */
  readonly path?: string
}

/** Values that turn on the optional objects. The previous version accepts them too. */
export const allFeatures = {
  tls: { existingSecret: 'fleet-tls', mutual: true },
  console: { enabled: true },
  redis: { service: { enabled: true } },
  prometheus: { podMonitor: true, rules: true },
}

/** Makes `helm template` print the pod of `helm test`. */
export const withTestPod = { tests: { enabled: true } }

export class Objects {
  readonly all: Yaml[]

  /** Parses YAML documents. Throws if one is invalid, for example because it repeats a key. */
  constructor(text: string) {
    const documents = [...parseAllDocuments(text)]
    const [error] = documents.flatMap(({ errors }) => errors)
    if (error !== undefined) throw error
    // The round trip through JSON gives each YAML alias a copy of its own.
    this.all = JSON.parse(JSON.stringify(documents.map((document) => document.toJS()).filter(Boolean)))
  }

  find(kind: string, name?: string): Yaml | undefined {
    return this.all.find((object) => object.kind === kind && (name === undefined || object.metadata.name === name))
  }

  get(kind: string, name?: string): Yaml {
    const object = this.find(kind, name)
    if (object === undefined) throw new Error(`there is no ${kind} ${name ?? ''}`)
    return object
  }

  /** The template of the nodes' pods. Kubernetes replaces the pods if and only if it changes. */
  get pod(): Yaml {
    return this.get('StatefulSet').spec.template
  }

  /** All pods and templates of pods. */
  get pods(): Yaml[] {
    return this.all.flatMap((object) => (object.kind === 'Pod' ? object : (object.spec?.template ?? [])))
  }

  /** The nodes' variables that have a fixed value. */
  get env(): Record<string, string> {
    const fixed = this.pod.spec.containers[0].env.filter((variable: Yaml) => 'value' in variable)
    return Object.fromEntries(fixed.map(({ name, value }: Yaml) => [name, value]))
  }

  /** Returns the decoded data of a Secret, which is empty if the Secret does not exist. */
  secret(name: string): Record<string, string> {
    const data: Record<string, string> = this.find('Secret', name)?.data ?? {}
    return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, atob(value)]))
  }
}

export async function render(
  values: Yaml,
  { release = 'ringhold', args = [], path = chart }: RenderOptions = {},
): Promise<Objects> {
  const command = ['template', release, path, '--namespace', 'cache', '--values', '-', ...args]
  return new Objects(await helm(command, stringify(values)))
}
