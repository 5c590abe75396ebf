/** Builds and runs one of the sites in test/packages/next-site/small, with a content server and a fleet of its own. */
import { once } from 'node:events'
import { cp, mkdtemp, readdir, utimes } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { freePorts } from '#support/free-ports.ts'
import type { Test } from '#tap'
import { root } from '../lockfiles/projects.ts'
import { type NextServer, nextIn, spawnNext, startServer } from './next-server.ts'

/** Creates the site in a new folder below `project`, in which Next.js and the SDK are installed. */
export async function smallSite(t: Test, project: string, name: 'copied' | 'edge' | 'locales' | 'shells') {
  const folder = await mkdtemp(join(project, `${name}-`))
  const sources = {
    'test/packages/next-site/small/common': '.',
    [`test/packages/next-site/small/${name}`]: '.',
    'test/packages/next-site/shop/offline.cjs': 'offline.cjs',
    'examples/next/package.json': 'package.json',
    ...(name !== 'locales' && {
      'test/packages/next/app/invalidate': 'app/invalidate',
      'examples/next/app/layout.js': 'app/layout.js',
    }),
  }
  for (const [from, to] of Object.entries(sources)) await cp(join(root, from), join(folder, to), { recursive: true })

  /** The answer to every request for content, and the paths of those requests. */
  const content = { text: 'built', requested: [] as string[] }
  const contentServer = createServer(({ url = '' }, response) => {
    content.requested.push(url)
    response.end(content.text)
  })
  await once(contentServer.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void contentServer.close())
  const fleet = await createTestFleet({ nodes: 1 })
  t.teardown(() => fleet.close())
  const env = {
    NODE_OPTIONS: `--require ${JSON.stringify(join(folder, 'offline.cjs'))}`,
    CONTENT: `http://127.0.0.1:${(contentServer.address() as AddressInfo).port}`,
    RINGHOLD_NODES: fleet.urls.join(),
    RINGHOLD_NEXT_NAME: 'production',
  }

  async function build(variables = {}): Promise<void> {
    const args = [nextIn(project), 'build']
    const { closed, log } = spawnNext(t, { name: 'the build', cwd: folder, args, env: { ...env, ...variables } })
    if ((await closed)[0] !== 0) throw new Error(log())
  }

  async function start(mode: 'start' | 'dev' | 'standalone', cwd = folder, variables = {}): Promise<NextServer> {
    const args = mode === 'standalone' ? ['server.js'] : [nextIn(project), mode, '-H', 'localhost']
    const address = { PORT: `${(await freePorts(1))[0]}`, HOSTNAME: 'localhost' }
    return startServer(t, { name: `${mode} in ${cwd}`, cwd, args, env: { ...env, ...address, ...variables } })
  }

  /** Makes the prerendered pages as old as given. Next.js takes a page's age from its file. */
  async function age(seconds: number): Promise<void> {
    const [output, time] = [join(folder, '.next/server'), Date.now() / 1_000 - seconds]
    for (const path of await readdir(output, { recursive: true })) await utimes(join(output, path), time, time)
  }

  return { folder, content, fleet, build, start, age }
}
