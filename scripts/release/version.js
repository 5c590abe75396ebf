/**
 * `npm run release:version -- VERSION` sets the version in the packages, the lockfile and the chart, and in the names of
 * files and images that the manual and the deployment files print. A sentence about a version, such as "needs 1.2.0 or
 * later", stays as it is. With `--check`, the script changes nothing, and fails unless the checkout is ready for that tag.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { main } from './command.js'
import { version as current, manifestOf, root } from './contents.js'

/** A semantic version without build metadata, which an image's tag cannot hold. */
const number = '(0|[1-9]\\d*)'
const versionForm = new RegExp(`^${number}\\.${number}\\.${number}(-[a-z][a-z\\d]*(\\.${number})?)?$`)

main('npm run release:version -- VERSION [--check]', ['check'], (given = '', { check }) => {
  const version = given.replace(/^v/, '')
  if (!versionForm.test(version))
    throw new Error(`${JSON.stringify(given)} is not a version such as 1.2.3 or 1.2.3-rc.1.`)
  const changes = textsWith(version).filter(([file, text]) => text !== read(file))
  const heading = `## ${version.split('-')[0]}`
  const reminder = read('CHANGELOG.md').split('\n').includes(heading) ? '' : `Add "${heading}" to CHANGELOG.md.`
  if (check) {
    const names = changes.map(([file]) => file).join(', ')
    if (names) throw new Error(`the version is not ${version} in ${names}. Run npm run release:version -- ${version}`)
    if (reminder) throw new Error(`the changelog lacks this version. ${reminder}`)
    return `The version is ${version} everywhere.`
  }
  for (const [file, text] of changes) writeFileSync(join(root, file), text)
  return `Set the version to ${version} in ${changes.length} files. ${reminder}`.trim()
})

/** Returns each file that can hold the version, with its new text. */
function textsWith(version) {
  const folders = ['', ...manifestOf('.').workspaces]
  const lockfile = JSON.parse(read('package-lock.json'))
  for (const folder of folders) lockfile.packages[folder] = withVersion(lockfile.packages[folder], version)
  const chart = join('deploy', 'helm', 'Chart.yaml')
  const printed = new RegExp(`(?<=ringhold[a-z-]*[-:]|newTag: )${current.replaceAll('.', '\\.')}(?![\\d-])`, 'g')
  const pages = ['docs', 'deploy']
    .flatMap((folder) => readdirSync(join(root, folder), { recursive: true }).map((file) => join(folder, file)))
    .filter((file) => /\.(md|ya?ml)$/.test(file) && file !== chart)
  return [
    ...['README.md', 'examples/README.md', ...pages].map((file) => [file, read(file).replace(printed, version)]),
    [chart, read(chart).replace(/(?<=^(version|appVersion): ).*/gm, version)],
    ['package-lock.json', jsonOf({ ...lockfile, version })],
    ...folders.map((folder) => [join(folder, 'package.json'), jsonOf(withVersion(manifestOf(folder), version))]),
  ]
}

/** Returns a manifest with a version for itself and for the Ringhold packages that it depends on. */
function withVersion(manifest, version) {
  const dependencies = Object.entries(manifest.dependencies).map(([name, range]) => [
    name,
    name.startsWith('@ringhold/') && !range.startsWith('file:') ? version : range,
  ])
  return { ...manifest, version, dependencies: Object.fromEntries(dependencies) }
}

function jsonOf(value) {
  return `${JSON.stringify(value, undefined, 2)}\n`
}

function read(file) {
  return readFileSync(join(root, file), 'utf8')
}
