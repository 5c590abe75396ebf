/**
 * `npm run release:publish` publishes the folder that `npm run release` has packed, and an image for amd64 and arm64.
 * Docker and Helm must be logged in, and so must npm, except with trusted publishing. With `--dry-run`, npm only checks
 * the packages, and the other commands are printed.
 *
 *       check the registries ─► build the image ─► the SDK ─► the image ─► the chart ─► the node ─► the CLI
 *
 * npm never accepts a version twice, so the SDK goes first, and reserves the version for this build. A repeated run goes
 * on only if npm has exactly this build's packages, and then publishes the parts that are missing.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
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
  version,
} from './contents.js'
import { otherBuildAdvice, planUpload, upload, waitAdvice } from './npm-registry.js'
import { buildId } from './source.js'

main('npm run release:publish -- [FOLDER] [--dry-run]', ['dry-run'], (chosen, flags) => {
  // Without the `--`, npm keeps the flag for itself and passes it on in this variable.
  const isDry = flags['dry-run'] || process.env.npm_config_dry_run === 'true'
  addressIn('RELEASE_REPOSITORY', { isRequired: true })
  const charts = `oci://${addressIn('RELEASE_OCI_REGISTRY', { isRequired: true })}`
  const folder = folderOf(chosen)
  checkComplete(folder)
  checkCurrent(folder)
  const [sdk, ...dependents] = packages.map(({ name, file }) => planUpload(name, join(folder, file)))

  const helm = isDry ? 'helm' : outputOf([process.execPath, 'scripts/helm.js'], { stdio: ['ignore', 'pipe', 2] })
  if (helm === undefined) throw new Error('nothing was published, because Helm is missing.')
  // Every failure counts as absent, because registries may answer 401 or 403 for a repository that does not exist yet.
  // If npm has the SDK, it is of this build, so a needless push replaces a part with one from the same source.
  const succeeds = (words) => !isDry && outputOf(words) !== undefined
  const hasImage = succeeds(['docker', 'buildx', 'imagetools', 'inspect', `${imageName()}:${version}`])
  const hasChart = succeeds([helm, 'show', 'chart', `${charts}/ringhold`, `--version=${version}`])
  if ((hasImage || hasChart) && !sdk.isPublished)
    throw new Error(
      `the image or the chart of ${version} exists, but npm shows no SDK. ${waitAdvice} ${otherBuildAdvice}`,
    )

  const execute = isDry ? (words) => console.error(`release: would run ${words.join(' ')}`) : run
  const build = ['docker', 'buildx', 'build', '--platform=linux/amd64,linux/arm64', '--provenance=mode=max']
  // An image that cannot be built must not use up the version. The push then takes it from the builder's cache.
  if (!sdk.isPublished) execute([...build, ...imageArguments()])
  upload(sdk, isDry)
  try {
    if (!hasImage) execute([...build, '--push', ...imageArguments()])
    if (!hasChart) execute([helm, 'push', join(folder, chartFile), charts])
  } catch (error) {
    throw new Error(`${error.message} ${waitAdvice}`)
  }
  for (const each of dependents) upload(each, isDry)
  return isDry ? 'Nothing was published.' : `Published ${version}.`
})

function checkComplete(folder) {
  const path = join(folder, checksumsFile)
  const hasAllFiles = [checksumsFile, ...files].every((file) => existsSync(join(folder, file)))
  if (!hasAllFiles || readFileSync(path, 'utf8') !== checksumsOf(folder))
    throw new Error(`the release in ${folder} is incomplete or damaged. Run npm run release.`)
}

/** The image is built now, from the checkout, so the packages and the chart must still belong to it. */
function checkCurrent(folder) {
  const read = (archive, file) => outputOf(['tar', '-xzOf', archive, file], { cwd: folder }) ?? ''
  if (!read(packages[0].file, 'package/package.json').includes(buildId()))
    throw new Error(`the checkout has changed since ${folder} was packed. Run npm run release.`)
  const [image] = /\S+\/ringhold-node$/m.exec(read(chartFile, 'ringhold/values.yaml').replace(/#.*/g, '')) ?? []
  if (image === undefined)
    console.error('release: the chart was packed without RELEASE_OCI_REGISTRY, so its users must name the image')
  else if (image !== imageName())
    throw new Error(`the chart uses ${image} instead of ${imageName()}. Run npm run release.`)
}
