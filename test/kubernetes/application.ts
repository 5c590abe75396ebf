/** Runs the test application of load.ts in a pod named `load`, which also has request.ts. */
import { fileURLToPath } from 'node:url'
import type { Ringhold } from '@ringhold/sdk'
import { build } from 'esbuild'
import { until } from '#support/until.ts'
import { type Namespace, waitOptions } from './kubectl.ts'
import type { Report } from './load.ts'
import type { Request, Response } from './request.ts'

/** The options with which the application connects. They must survive JSON. */
export type ClientOptions = Parameters<typeof Ringhold.connect>[0]

/** Sends requests from the application's pod. Call it from the `change` of `underLoad`. */
export async function requestFrom(space: Namespace, requests: readonly Request[]): Promise<Response[]> {
  return JSON.parse(await space.run('exec', 'load', '--', 'node', '/load/request.mjs', JSON.stringify(requests)))
}

/** Starts clients in the application's pod, and returns the errors of those that fail. */
export async function newClientsIn(space: Namespace, count: number, options: ClientOptions): Promise<string[]> {
  const command = ['node', '--input-type=module', '-', JSON.stringify([count, options])]
  return JSON.parse(await space.pipe(await bundleOf('new-clients.ts'), 'exec', '--stdin', 'load', '--', ...command))
}

/** Applies a change to the fleet while the test application is running, and returns the application's report. */
export async function underLoad(
  space: Namespace,
  options: ClientOptions,
  change: () => Promise<unknown>,
): Promise<Report> {
  await space.make(JSON.stringify(await application(options)))
  try {
    await until(async () => (await space.run('logs', 'load')).includes('filled'), 'the cache is filled', waitOptions)
    await change()
    await space.run('exec', 'load', '--', 'sh', '-c', 'kill -TERM 1')
    const end = await until(
      async () => /^\{.*\}$/m.exec(await space.run('logs', 'load')),
      'the application reports',
      waitOptions,
    )
    return JSON.parse(end[0]) as Report
  } finally {
    await space.run('delete', 'pod/load', 'configmap/load', '--grace-period=1')
  }
}

/** Returns a program of this folder together with the SDK. */
async function bundleOf(program: string): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL(program, import.meta.url))],
    bundle: true,
    write: false,
    minify: true,
    platform: 'node',
    format: 'esm',
    // Bundled CommonJS packages need `require` to load Node.js built-in modules.
    banner: { js: 'import { createRequire } from "node:module"; const require = createRequire(import.meta.url)' },
  })
  return outputFiles[0]?.text as string
}

/** Returns the Kubernetes objects for the test application: a ConfigMap with its bundle and a pod that runs it. */
async function application(options: ClientOptions): Promise<object> {
  const container = {
    name: 'load',
    image: 'ringhold-node',
    imagePullPolicy: 'IfNotPresent',
    command: ['node', '/load/load.mjs', JSON.stringify(options)],
    volumeMounts: [{ name: 'load', mountPath: '/load' }],
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
  }
  const spec = {
    restartPolicy: 'Never',
    securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [container],
    volumes: [{ name: 'load', configMap: { name: 'load' } }],
  }
  const metadata = { name: 'load' }
  const request = await bundleOf('request.ts')
  const items = [
    {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata,
      data: { 'load.mjs': await bundleOf('load.ts'), 'request.mjs': request },
    },
    { apiVersion: 'v1', kind: 'Pod', metadata, spec },
  ]
  return { apiVersion: 'v1', kind: 'List', items }
}
