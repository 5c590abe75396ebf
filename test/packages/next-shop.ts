/** Builds and runs the shop in test/packages/next-site, with a content server whose text the test changes. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePorts } from '#support/free-ports.ts'
import type { Test } from '#tap'
import { installerEnv } from '../lockfiles/install.ts'
import { root } from '../lockfiles/projects.ts'
import { type NextServer, nextIn, spawnNext, startServer } from './next-server.ts'

export interface ShopSetup {
  /** The folder in which Next.js and the SDK are installed. */
  readonly project: string
  /** The cache of Next.js, or Ringhold through `withRinghold` or through the shop's own handler files. */
  readonly cache: 'own' | 'withRinghold' | 'files'
  /** The servers' RINGHOLD_NEXT_NAME. Default: 'shop'. */
  readonly name?: string
  readonly nodes: readonly string[]
  /** Whether the shop uses Cache Components, which rule out an edge route. */
  readonly model: 'classic' | 'components'
  /** 'standalone' and 'webpack' both build standalone output in a pnpm workspace. */
  readonly mode: 'start' | 'standalone' | 'webpack' | 'dev'
}

const standaloneModes = ['standalone', 'webpack']

/** An access token that the build fetches and has in its environment, and that no page shows. */
const secret = 'rh_planted-secret-of-the-build'

export class Shop {
  readonly setup: ShopSetup
  /** The content server's answer to every request. */
  text = 'a'
  /** Runs before the content server answers a request. */
  onContent: (path: string) => Promise<void> | undefined = () => undefined
  /** The paths of the requests that the content server has received. */
  readonly requested: string[] = []
  /** One process with the cache of Next.js, or two with Ringhold. */
  servers: NextServer[] = []
  readonly #t: Test
  readonly #folder: string
  #release = ''
  readonly #content = createServer(async ({ url = '' }, response) => {
    this.requested.push(url)
    await this.onContent(url)
    response.end(url === '/token' ? secret : this.text)
  })

  private constructor(t: Test, setup: ShopSetup, folder: string) {
    this.#t = t
    this.setup = setup
    this.#folder = folder
  }

  static async create(t: Test, setup: ShopSetup): Promise<Shop> {
    const isStandalone = standaloneModes.includes(setup.mode)
    const folder = isStandalone
      ? await packageInWorkspace(t, setup.project)
      : await mkdtemp(join(setup.project, 'shop-'))
    const shop = new Shop(t, setup, folder)
    const sources = {
      'test/packages/next-site/shop': '.',
      [`test/packages/next-site/${setup.model}`]: '.',
      'test/packages/next/app/invalidate': 'app/invalidate',
      'test/packages/next/pages/api': 'pages/api',
      'examples/next/app/layout.js': 'app/layout.js',
      'test/packages/next-site/files': '.',
      ...(!isStandalone && { 'examples/next/package.json': 'package.json' }),
      'docs/pictures/caches.png': 'public/picture.png',
    }
    for (const [from, to] of Object.entries(sources))
      await cp(join(root, from), join(shop.#folder, to), { recursive: true })
    await once(shop.#content.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => void shop.#content.close())
    return shop
  }

  /** Builds the shop without the data of earlier builds, and then replaces its servers. */
  async deploy(): Promise<void> {
    const { mode, cache } = this.setup
    this.#release = mode === 'dev' ? this.#folder : await this.#build()
    await Promise.all(this.servers.map(({ stop }) => stop()))
    const names = cache === 'own' || mode === 'dev' ? ['process 1'] : ['process 1', 'process 2']
    const ports = await freePorts(names.length)
    this.servers = await Promise.all(names.map((name, at) => this.start(name, { PORT: `${ports[at]}` })))
  }

  /** Starts a server of the current release. */
  async start(name: string, variables: Record<string, string>): Promise<NextServer> {
    const { mode, project, nodes, cache, name: site = 'shop' } = this.setup
    const args = this.isStandalone ? ['server.js'] : [nextIn(project), mode, '-H', 'localhost']
    const env = {
      ...this.#env,
      [cache === 'files' ? 'NODES' : 'RINGHOLD_NODES']: nodes.join(),
      RINGHOLD_NEXT_NAME: site,
      PORT: `${(await freePorts(1))[0]}`,
      HOSTNAME: 'localhost',
      ...variables,
    }
    return startServer(this.#t, { name, cwd: this.#release, args, env })
  }

  get isStandalone(): boolean {
    return standaloneModes.includes(this.setup.mode)
  }

  /** Returns the folder of a new release. Standalone output leaves the project, so that it finds no modules there. */
  async #build(): Promise<string> {
    const { mode, project, model } = this.setup
    const cache = join(this.#folder, '.next/cache')
    await rm(join(cache, 'fetch-cache'), { recursive: true, force: true })
    const args = [
      nextIn(this.isStandalone ? this.#folder : project),
      'build',
      ...(mode === 'webpack' ? ['--webpack'] : []),
    ]
    const env = { ...this.#env, RINGHOLD_TOKEN: secret }
    const { closed, log } = spawnNext(this.#t, { name: 'the build', cwd: this.#folder, args, env })
    if ((await closed)[0] !== 0) throw new Error(log())
    this.#t.notMatch(log(), /ringhold(\/sdk|\+sdk| cannot| caches)/i, 'the build has no warning about the SDK')
    const leaks = await filesWithSecret(join(this.#folder, '.next'))
    const outside = leaks.filter((file) => !file.startsWith(`${cache}/`))
    this.#t.strictSame(outside, [], 'the output holds no secret outside .next/cache')
    if (model === 'classic') this.#t.ok(leaks.length > 0, 'the search finds the secret in .next/cache')
    const release = await mkdtemp(join(this.isStandalone ? tmpdir() : project, 'ringhold-shop-'))
    this.#t.teardown(() => rm(release, { recursive: true, force: true }))
    if (!this.isStandalone) {
      const filter = (path: string) => ![join(cache, 'turbopack'), join(cache, 'webpack')].includes(path)
      await cp(this.#folder, release, { recursive: true, preserveTimestamps: true, filter })
      return release
    }
    await rename(join(this.#folder, '.next/standalone'), release)
    const folder = join(release, 'shop')
    for (const path of ['public', '.next/static'])
      await cp(join(this.#folder, path), join(folder, path), { recursive: true })
    return folder
  }

  get #env(): Record<string, string> {
    const { cache, model } = this.setup
    return {
      NODE_OPTIONS: `--require ${JSON.stringify(join(this.#folder, 'offline.cjs'))}`,
      CONTENT: `http://127.0.0.1:${(this.#content.address() as AddressInfo).port}`,
      CACHE: cache,
      MODEL: model,
      STANDALONE: this.isStandalone ? '1' : '',
    }
  }
}

/** Creates a pnpm workspace, and returns the folder of a package in it that has the project's Next.js and SDK. */
async function packageInWorkspace(t: Test, project: string): Promise<string> {
  const workspace = await mkdtemp(join(tmpdir(), 'ringhold-workspace-'))
  t.teardown(() => rm(workspace, { recursive: true, force: true }))
  const { dependencies } = JSON.parse(await readFile(join(project, 'package.json'), 'utf8'))
  const { next, react, 'react-dom': reactDom, '@ringhold/sdk': sdk } = dependencies
  const own = { next, react, 'react-dom': reactDom, '@ringhold/sdk': sdk.replace('file:', `file:${project}/`) }
  await cp(join(project, 'package-lock.json'), join(workspace, 'package-lock.json'))
  await mkdir(join(workspace, 'shop'))
  await writeFile(join(workspace, 'package.json'), '{}')
  await writeFile(join(workspace, 'pnpm-workspace.yaml'), 'packages: [shop]')
  await writeFile(join(workspace, 'shop/package.json'), JSON.stringify({ type: 'module', dependencies: own }))
  // `import` takes the versions from npm's lockfile.
  for (const command of ['import', 'install'])
    await promisify(execFile)(join(project, 'node_modules/.bin/pnpm'), [command], { cwd: workspace, env: installerEnv })
  return join(workspace, 'shop')
}

/** Returns the files that contain the secret, as text or in the Base64 in which Next.js stores a response. */
async function filesWithSecret(folder: string): Promise<string[]> {
  const found: string[] = []
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.isDirectory() && !['node_modules', 'turbopack', 'webpack'].includes(entry.name))
      found.push(...(await filesWithSecret(path)))
    const bytes = entry.isFile() ? await readFile(path) : undefined
    if (bytes?.includes(secret) || bytes?.includes(btoa(secret))) found.push(path)
  }
  return found
}
