/** `withRinghold`, which names the SDK's own handler files in a Next.js configuration, and passes its options to them. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { badOption } from '../protocol/bad-option.ts'
import { isDeveloping, optionsVariable } from './next-build.ts'
import { localBytesRule } from './next-copies.ts'
import { cacheNames, exitIfInFleet } from './next-names.ts'
import { checkedOptions, type OptionTable } from './option-checks.ts'
import { hasVariable } from './site-name.ts'

export interface WithRingholdOptions {
  /**
   * Whether the servers share the results of 'use cache'. Default: whether the configuration enables `cacheComponents`
   * or `experimental.useCache`.
   */
  readonly useCache?: boolean | undefined
  /** The most bytes of decoded entries that each handler keeps in its process, as in `CacheHandlerOptions`. */
  readonly localBytesMax?: number | undefined
}

const optionTable: OptionTable = {
  subject: 'withRinghold',
  rules: {
    useCache: { expected: 'true or false', accepts: (value) => typeof value === 'boolean' },
    localBytesMax: localBytesRule,
  },
  advice: {
    name: 'remove it, and start each server with the variable RINGHOLD_NEXT_NAME, which names its site and environment',
    nodes: 'start each server with the variable RINGHOLD_NODES',
    token: 'start each server with the variable RINGHOLD_TOKEN',
    keyPrefix: 'start each server with the variable RINGHOLD_NEXT_NAME',
  },
}

/** The fields of a Next.js configuration that concern its caches. */
interface CacheConfig {
  readonly cacheHandler?: string | undefined
  readonly cacheHandlers?: Record<string, string | undefined> | undefined
  readonly cacheComponents?: boolean | undefined
  readonly env?: Record<string, string | undefined> | undefined
  readonly experimental?: Pick<CacheConfig, 'cacheHandlers' | 'cacheComponents'> & { useCache?: boolean | undefined }
}

/** Marks a process that has warned of its version of Next.js. It may load both module formats of this file. */
const hasWarned = Symbol.for('ringhold.next.hasWarnedOfVersion')

/**
 * Returns a Next.js configuration with which all servers share their cache. It takes an object, a function or a promise,
 * and returns the same kind. Apply it outermost, so that it sees the settings of other wrappers.
 *
 * The servers connect as `Ringhold.fromEnv()` does, and RINGHOLD_NEXT_NAME names their caches. A build needs no fleet.
 * Without that variable or RINGHOLD_NODES, `next dev` keeps the cache of Next.js. A production server that has
 * RINGHOLD_NODES but no valid name exits with code 2. Throws RINGHOLD_BAD_OPTION for an invalid option, or if it would
 * replace a cache handler.
 *
 * It passes its options to the handlers in the variable NEXT_RINGHOLD_OPTIONS. Next.js itself fails to build an edge
 * route handler with webpack (16.4.0 and 16.5.3), and with Turbopack if `useCache` is on (16.4.0).
 */
export function withRinghold<Config extends object>(config: Config, options: WithRingholdOptions = {}): Config {
  const { useCache, localBytesMax } = checkedOptions(options, optionTable)
  // A route that imports next.config gets a bundled copy of this file, which has no folder and configures nothing.
  if (import.meta.dirname === undefined) return config
  warnOfOldVersion()
  // The handlers load in this process, or in a build's workers, which inherit its variables.
  process.env[optionsVariable] = JSON.stringify({ localBytesMax })

  function wrap(inner: unknown): unknown {
    if (typeof inner === 'function') return (...args: unknown[]) => wrap(inner(...args))
    if (typeof inner !== 'object' || inner === null)
      throw badOption(`\`withRinghold\` takes a Next.js configuration, not ${String(inner)}`)
    if ('then' in inner && typeof inner.then === 'function') return inner.then(wrap)
    // A shared configuration may be wrapped already. Its options stay, unless this call has others.
    const earlier = JSON.parse((inner as CacheConfig).env?.[optionsVariable] ?? '{}')
    const passed = JSON.stringify({ localBytesMax: localBytesMax ?? earlier.localBytesMax })
    setLasting(optionsVariable, passed)
    const configured = withHandlers(inner, useCache, passed)
    checkNameOfServer()
    return isDeveloping() && !(hasVariable('RINGHOLD_NODES') && hasVariable('RINGHOLD_NEXT_NAME')) ? inner : configured
  }
  return wrap(config) as Config
}

/**
 * Checks the name when `next start` starts, because Next.js loads the handler for pages only on the first request.
 * Builds and test runners load the configuration too, so a server is recognized by the title of its process.
 */
function checkNameOfServer(): void {
  if (!process.title.startsWith('next-server')) return
  try {
    cacheNames()
  } catch (error) {
    exitIfInFleet(error)
  }
}

/** Warns once of Next.js 16.0 to 16.3, which ignore the short lifetime with which the handlers mark a page as stale. */
function warnOfOldVersion(): void {
  const version = versionOfNext()
  if (!/^16\.[0-3]\./.test(version ?? '') || hasWarned in globalThis) return
  Object.defineProperty(globalThis, hasWarned, { value: true })
  process.emitWarning(
    `Ringhold needs Next.js 16.4 or later, but this is Next.js ${version}, on which \`revalidateTag(tag, 'max')\` does not update a prerendered page. Upgrade Next.js.`,
    { type: 'RingholdWarning', code: 'RINGHOLD_UNSUPPORTED' },
  )
}

/** Returns the version of the application's Next.js, or undefined if it cannot be read. */
function versionOfNext(): string | undefined {
  try {
    const load = createRequire(join(import.meta.dirname, 'index.js'))
    // The running program comes first, because a monorepo may have another version beside the SDK.
    const paths = [process.argv[1] ?? '.', '.', import.meta.dirname]
    return load(load.resolve('next/package.json', { paths })).version
  } catch {
    return undefined
  }
}

/**
 * Sets an environment variable so that it outlasts a reload of .env. `next dev` then resets `process.env` to a
 * snapshot, which lacks what a configuration function has set. The workers that it starts later need the variable too.
 */
function setLasting(name: string, value: string): void {
  process.env[name] = value
  // The snapshot is in the copy of @next/env that Next.js has loaded, which the SDK may be unable to resolve.
  for (const [path, loaded] of Object.entries(createRequire(join(import.meta.dirname, 'index.js')).cache ?? {}))
    if (/[\\/]@next[\\/]env[\\/]/.test(path)) loaded?.exports.updateInitialEnv?.({ [name]: value })
}

function withHandlers(config: CacheConfig, useCache: boolean | undefined, passed: string): object {
  const { experimental } = config
  const hasUseCache = Boolean(config.cacheComponents || experimental?.cacheComponents || experimental?.useCache)
  const sharesUseCache = useCache ?? hasUseCache
  const own = { ...experimental?.cacheHandlers, ...config.cacheHandlers }
  const components = (kind: string) => handlerFile('components', `cacheHandlers.${kind}`, own[kind])
  const shared = sharesUseCache && {
    cacheHandlers: { ...own, default: components('default'), remote: components('remote') },
  }
  return {
    ...config,
    cacheHandler: handlerFile('pages', 'cacheHandler', config.cacheHandler),
    ...shared,
    // Next.js copies the setting from its former place over the new one.
    ...(experimental?.cacheHandlers && { experimental: { ...experimental, ...shared } }),
    // Other processes could not invalidate an in-process cache. An unshared 'use cache' has no other, and keeps it.
    ...((sharesUseCache || !hasUseCache) && { cacheMaxMemorySize: 0 }),
    // A build in the mode `compile` has no workers to record the options, but its servers get these variables.
    env: { ...config.env, [optionsVariable]: passed },
  }
}

/** Returns the path of a handler file of the SDK, unless the `setting` names another file already. */
function handlerFile(kind: 'pages' | 'components', setting: string, current: string | undefined): string {
  // Next.js loads next.config.ts as CommonJS, but only the ES modules have a variant for the edge runtime.
  const file = join(import.meta.dirname.replace(/commonjs.(?=adapters$)/, ''), `next-${kind}-file.js`)
  if (current && current !== file)
    throw badOption(
      `\`withRinghold\` would replace \`${setting}\` (${current}); remove that setting or \`withRinghold\``,
    )
  return file
}
