/**
 * The folders whose dependencies tests install, and their lockfiles in this folder. `npm run generate -- lockfiles` writes those.
 *
 * A lockfile cannot list the packed Ringhold packages, because their hashes change with every commit. It lists their
 * third-party dependencies as the project's own, so that npm finds them in place when a test adds the tarballs.
 */
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

export const root = resolve(import.meta.dirname, '../..')

export interface NpmProject {
  /** The folder of the project's package.json. */
  readonly folder: string
  /** The folders of the Ringhold packages that are packed and installed in the project. */
  readonly workspaces: readonly string[]
}

const [sdk, node, cli] = ['sdk', 'services/cache-node', 'cli'] as const

export const npmProjects = {
  adapters: { folder: 'test/packages/adapters', workspaces: [sdk, node] },
  astro: { folder: 'test/packages/astro', workspaces: [sdk] },
  auth: { folder: 'test/packages/auth', workspaces: [sdk] },
  consumers: { folder: 'test/packages/consumers', workspaces: [sdk] },
  contract: { folder: 'test/contract/clients', workspaces: [] },
  examples: { folder: 'examples', workspaces: [sdk] },
  installed: { folder: 'test/packages/installed', workspaces: [sdk, node, cli] },
  installers: { folder: 'test/packages/installers', workspaces: [] },
  migration: { folder: 'test/packages/migration', workspaces: [sdk] },
  nest: { folder: 'examples/nest', workspaces: [sdk] },
  next: { folder: 'test/packages/next', workspaces: [sdk] },
  'next-site': { folder: 'test/packages/next-site', workspaces: [sdk] },
  nitro: { folder: 'test/packages/nitro', workspaces: [sdk] },
  nuxt: { folder: 'test/packages/nuxt', workspaces: [sdk] },
  'nuxt-nitro-3': { folder: 'test/packages/nuxt-nitro-3', workspaces: [sdk] },
  opentelemetry: { folder: 'test/packages/opentelemetry', workspaces: [sdk] },
  recipes: { folder: 'test/packages/recipes', workspaces: [sdk] },
  'redis-clients': { folder: 'test/redis/clients', workspaces: [] },
  site: { folder: 'site', workspaces: [] },
} satisfies Record<string, NpmProject>
export type NpmProjectName = keyof typeof npmProjects

/** The folder of each Python project's requirements.txt. */
export const pipProjects = {
  contract: 'test/contract',
  platforms: 'test/platforms',
  'redis-clients': 'test/redis/clients',
}
export type PipProjectName = keyof typeof pipProjects

/** The Go modules of oapi-codegen and of the library that its clients use, by their names in programs.json. */
export const oapiCodegenModules = {
  'oapi-codegen': 'github.com/oapi-codegen/oapi-codegen/v2',
  'oapi-codegen-runtime': 'github.com/oapi-codegen/runtime',
}

export interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>
  readonly devDependencies?: Readonly<Record<string, string>>
}

export interface NpmLockfile {
  /** The packages by their paths. The empty path is the project. */
  readonly packages: Record<string, Manifest & { name?: string; version?: string; integrity?: string; inBundle?: true }>
}

/** Returns a project's package.json, with the third-party dependencies of its Ringhold packages added. */
export function manifestOf(name: NpmProjectName): Manifest {
  const read = (folder: string): Manifest => JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'))
  const { folder, workspaces }: NpmProject = npmProjects[name]
  const all = [...workspaces, folder].flatMap((each) => Object.entries(read(each).dependencies ?? {}))
  return { ...read(folder), dependencies: Object.fromEntries(all.filter(([each]) => !each.startsWith('@ringhold/'))) }
}

export function npmLockfileOf(name: NpmProjectName): string {
  return join(root, 'test/lockfiles', `${name}.npm.lock`)
}

export function requirementsFileOf(name: PipProjectName): string {
  return join(root, pipProjects[name], 'requirements.txt')
}

export function pipLockfileOf(name: PipProjectName): string {
  return join(root, 'test/lockfiles', `${name}.pip.lock`)
}

/** Returns the first lines of a pip lockfile, which repeat the requirements from which it was resolved. */
export function pipHeaderOf(name: PipProjectName): string {
  const requirements = readFileSync(requirementsFileOf(name), 'utf8').match(/^[^#\n].*/gm) ?? []
  return requirements.map((line) => `# ${line}\n`).join('')
}
