/**
 * `npm run release` packs the SDK, the node, the CLI, the Helm chart and the systemd unit into a folder, lists their
 * checksums, and prints the folder's path. The default folder is release/ringhold-VERSION. If a container engine runs,
 * it also builds the image.
 *
 * SHA256SUMS is written last, so a folder that has the file is complete. The folder must be empty or hold an earlier
 * pack of the same version, because `npm install *.tgz` would install any other package in it too.
 *
 * The checkout names no repository and no registry. The environment's addresses go into temporary copies.
 */
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, posix } from 'node:path'
import { main, outputOf, run } from './command.js'
import {
  addressIn,
  chartFile,
  checksumsFile,
  checksumsOf,
  files,
  folderOf,
  imageArguments,
  imageName,
  packages,
  root,
  unitFile,
  version,
} from './contents.js'
import { buildId } from './source.js'

/** A container engine that takes longer to answer counts as absent. */
const engineTimeoutMs = 20_000

main('npm run release -- [FOLDER] [--image | --no-image]', ['image', 'no-image'], (chosen, flags) => {
  if (flags.image && flags['no-image']) throw new Error('--image contradicts --no-image. Remove one of them.')
  const release = { folder: folderOf(chosen), repository: addressIn('RELEASE_REPOSITORY'), image: imageName() }
  prepareFolder(release.folder)
  const staging = mkdtempSync(join(tmpdir(), 'ringhold-pack-'))
  try {
    packPackages(release, staging)
    packChart(release, staging)
  } finally {
    rmSync(staging, { recursive: true, force: true })
  }
  cpSync(join(root, 'deploy/systemd', unitFile), join(release.folder, unitFile))
  if (!flags['no-image']) buildImage({ isRequired: flags.image })
  writeFileSync(join(release.folder, checksumsFile), checksumsOf(release.folder))
  return release.folder
})

function prepareFolder(folder) {
  mkdirSync(folder, { recursive: true })
  const own = [checksumsFile, dirname(chartFile), ...files]
  const foreign = readdirSync(folder).find((file) => !own.includes(file))
  if (foreign !== undefined)
    throw new Error(`${folder} contains ${JSON.stringify(foreign)}, which is not in this release. Use an empty folder.`)
  rmSync(join(folder, checksumsFile), { force: true })
}

function packPackages({ folder, repository }, staging) {
  const selection = packages.map(({ workspace }) => `--workspace=${workspace}`)
  // Each package's `prepack` script builds it.
  run(['npm', 'pack', '--loglevel=warn', ...selection, '--pack-destination', staging])
  const ringholdBuild = buildId()
  const copies = packages.map(({ workspace, file }, at) => {
    const copy = join(staging, `package-${at}`)
    mkdirSync(copy)
    // GNU tar would take the drive of an absolute Windows path for a host.
    run(['tar', '-xzf', `../${file}`, '--strip-components=1'], { cwd: copy })
    edit(join(copy, 'package.json'), (text) =>
      releasedManifest({ ...JSON.parse(text), ringholdBuild }, workspace, repository),
    )
    edit(join(copy, 'README.md'), (text) => withLinks(text, workspace, repository))
    forgetAbsentMaps(copy)
    return copy
  })
  run(['npm', 'pack', '--loglevel=warn', ...copies, '--pack-destination', folder], {
    cwd: staging,
    stdio: ['ignore', 'ignore', 2],
  })
}

/** Drops the scripts, which need the checkout, and names the repository, which npm's provenance requires. */
function releasedManifest({ scripts, ...manifest }, directory, repository) {
  const addresses = repository && {
    homepage: `${repository}#readme`,
    bugs: `${repository}/issues`,
    repository: { type: 'git', url: `git+${repository}.git`, directory },
  }
  return `${JSON.stringify({ ...manifest, ...addresses }, undefined, 2)}\n`
}

/** Makes a README's references to the manual work outside the checkout: as links to this version, or else as paths. */
function withLinks(readme, folder, repository) {
  const urlOf = (path) => `${repository}/blob/v${version}/${path}`
  return readme.replace(/\[([^\]]+)\]\((\.\.\/[^)]+)\)|`(docs\/[\w/-]+\.md(?:#[\w-]+)?)`/g, (all, text, link, page) => {
    if (page !== undefined) return repository ? `[${all}](${urlOf(page)})` : all
    const path = posix.join(folder, link)
    return repository ? `[${text}](${urlOf(path)})` : `${text} (\`${path}\`)`
  })
}

/** Removes the references to source maps that the package leaves out, because bundlers warn of them. */
function forgetAbsentMaps(copy) {
  for (const file of readdirSync(copy, { recursive: true, encoding: 'utf8' }).filter((name) =>
    /\.(js|d\.ts)$/.test(name),
  )) {
    const path = join(copy, file)
    if (!existsSync(`${path}.map`)) edit(path, (text) => text.replace(/^\/\/# sourceMappingURL=.*/m, ''))
  }
}

/** A chart without dependencies is a plain archive of its folder, so a machine without Helm can build a release too. */
function packChart({ folder, repository, image }, staging) {
  const copy = join(staging, 'ringhold')
  cpSync(join(root, 'deploy/helm'), copy, { recursive: true })
  cpSync(join(root, 'LICENSE'), join(copy, 'LICENSE'))
  edit(join(copy, 'README.md'), (text) => withLinks(text, 'deploy/helm', repository))
  edit(join(copy, 'values.yaml'), (text) => text.replace(/(?<=^ {2}repository: )ringhold-node$/m, image))
  if (repository) edit(join(copy, 'Chart.yaml'), (text) => `${text}home: ${repository}\nsources:\n  - ${repository}\n`)
  // A values file with secrets may lie in the folder, so only the chart's own files are named.
  const own = ['Chart.yaml', 'values.yaml', 'values.schema.json', 'alerts.yml', 'README.md', 'LICENSE', 'templates']
  // On macOS, tar would add a `._` file for each file's attributes, which Helm reads as a template.
  const variables = { COPYFILE_DISABLE: '1' }
  run(['tar', '-czf', 'chart.tgz', ...own.map((name) => `ringhold/${name}`)], { cwd: staging, variables })
  cpSync(join(staging, 'chart.tgz'), join(folder, chartFile))
}

/** Unless the image is required, a failure is only reported, because an installation without containers needs none. */
function buildImage({ isRequired }) {
  try {
    const engine = ['docker', 'podman'].find(
      (name) => outputOf([name, 'info'], { timeout: engineTimeoutMs }) !== undefined,
    )
    if (engine === undefined) throw new Error('neither Docker nor Podman is running.')
    // Podman's default format has no health check.
    run([engine, 'build', ...imageArguments()], { variables: { BUILDAH_FORMAT: 'docker' } })
    console.error(`release: built the image ${imageName()}:${version}`)
  } catch (error) {
    const message = `the image was not built, because ${error.message}`
    if (isRequired) throw new Error(message)
    console.error(`release: ${message}`)
  }
}

function edit(path, change) {
  writeFileSync(path, change(readFileSync(path, 'utf8')))
}
