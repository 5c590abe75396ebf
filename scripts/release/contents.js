/** What a release consists of, and the addresses that the environment gives it. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

export const root = resolve(import.meta.dirname, '../..')
export const { version } = manifestOf('.')
/** The npm packages, in the order of their dependencies. `file` is the name that `npm pack` chooses. */
export const packages = ['sdk', 'services/cache-node', 'cli'].map((workspace) => {
  const { name } = manifestOf(workspace)
  return { workspace, name, file: `${name.replace('@', '').replace('/', '-')}-${version}.tgz` }
})
/** The chart has a folder of its own, so that `npm install *.tgz` does not find it. */
export const chartFile = `chart/ringhold-${version}.tgz`
export const unitFile = 'ringhold@.service'
export const files = [...packages.map(({ file }) => file), chartFile, unitFile]
export const checksumsFile = 'SHA256SUMS'

const addressForms = {
  RELEASE_REPOSITORY: [/^https:\/\/[\w.:-]+(\/[\w.-]+)+$/, 'https://HOST/OWNER/NAME'],
  RELEASE_NPM_REGISTRY: [/^https?:\/\/[\w.:-]+(\/[\w.-]+)*$/, 'https://HOST'],
  RELEASE_OCI_REGISTRY: [
    /^(localhost|[a-z\d-]+(\.[a-z\d-]+)+)(:\d+)?(\/[a-z\d._-]+)*$/,
    'HOST/NAMESPACE, in lower case',
  ],
}

/** Returns the address in a variable, or undefined. An error omits the value, which might contain a password. */
export function addressIn(variable, { isRequired = false } = {}) {
  const [pattern, form] = addressForms[variable]
  const address = (process.env[variable] ?? '').replace(/(\.git)?\/*$/, '')
  if (address === '' && !isRequired) return undefined
  if (pattern.test(address)) return address
  throw new Error(`${variable} is ${address === '' ? 'not set' : 'malformed'}. Set it to ${form}.`)
}

/** Returns the name of the image, without a tag. */
export function imageName() {
  const registry = addressIn('RELEASE_OCI_REGISTRY')
  return registry === undefined ? 'ringhold-node' : `${registry}/ringhold-node`
}

/** Returns the arguments of a container engine's `build` command. */
export function imageArguments() {
  const labels = Object.entries({ version, source: addressIn('RELEASE_REPOSITORY') })
  const flags = labels.flatMap(([name, value]) => (value ? `--label=org.opencontainers.image.${name}=${value}` : []))
  return [`--tag=${imageName()}:${version}`, ...flags, '.']
}

/** Returns the absolute path of a release's folder. */
export function folderOf(chosen = join(root, 'release', `ringhold-${version}`)) {
  // npm runs scripts in the repository's root. INIT_CWD is the folder in which the user typed the command.
  return resolve(process.env.INIT_CWD ?? '.', chosen)
}

/** Returns the checksums of a release's files, in the format of `sha256sum`. */
export function checksumsOf(folder) {
  const sha256Of = (file) =>
    createHash('sha256')
      .update(readFileSync(join(folder, file)))
      .digest('hex')
  return files.map((file) => `${sha256Of(file)}  ${file}\n`).join('')
}

export function manifestOf(workspace) {
  return JSON.parse(readFileSync(join(root, workspace, 'package.json'), 'utf8'))
}
