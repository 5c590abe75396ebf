/** Compares a packed package with what the npm registry has, and uploads it. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { run, spawn } from './command.js'
import { addressIn, version } from './contents.js'

export const waitAdvice =
  'If a package has just been uploaded, wait ten minutes before you try again, because npm hides it during a scan.'
export const otherBuildAdvice = 'If the commit has changed, publish it as the next patch version.'

/** Returns a package's upload, and whether it is done. Throws if the registry has another build of its version. */
export function planUpload(name, path) {
  const published = view(`${name}@${version}`, 'dist.integrity')
  if (
    published !== undefined &&
    published !== `sha512-${createHash('sha512').update(readFileSync(path)).digest('base64')}`
  )
    throw new Error(
      `nothing was published, because the registry has another build of ${name}@${version}. ${otherBuildAdvice}`,
    )
  return { name, path, isPublished: published !== undefined }
}

export function upload({ name, path, isPublished }, isDry) {
  if (isPublished) return console.error(`release: the registry already has this build of ${name}@${version}`)
  const words = ['npm', 'publish', path, ...(isDry ? ['--dry-run'] : []), `--tag=${tagOf(name)}`, ...registryFlags()]
  try {
    // npm needs the terminal to ask for a second factor.
    run(words, { stdio: ['inherit', 2, 2] })
  } catch (error) {
    throw new Error(`${error.message} ${waitAdvice}`)
  }
}

/** Returns npm's tag for this version. A fix for an older line must not become `latest`. */
function tagOf(name) {
  if (version.includes('-')) return 'next'
  const [latest] = (view(name, 'dist-tags.latest') ?? version).split('-')
  const isOlder = version.localeCompare(latest, 'en', { numeric: true }) < 0
  return isOlder ? `release-${version.split('.', 2).join('.')}` : 'latest'
}

/** Returns a field of a package, or undefined if the registry has no such package or version. */
function view(spec, field) {
  const words = ['npm', 'view', spec, field, '--json', '--prefer-online', ...registryFlags()]
  const { status, stdout, error } = spawn(words, { encoding: 'utf8' })
  // npm 12 prints a list even for one version.
  const [answer] = stdout?.trim() ? [JSON.parse(stdout)].flat() : []
  if (status === 0) return answer
  if (answer?.error?.code === 'E404') return undefined
  const reason = answer?.error?.code ?? error?.message ?? `exit code ${status}`
  throw new Error(`\`npm view ${spec}\` failed (${reason}). Check RELEASE_NPM_REGISTRY.`)
}

function registryFlags() {
  const address = addressIn('RELEASE_NPM_REGISTRY', { isRequired: true })
  // A registry for the scope in an .npmrc would win over `--registry`.
  return [`--registry=${address}/`, `--@ringhold:registry=${address}/`]
}
